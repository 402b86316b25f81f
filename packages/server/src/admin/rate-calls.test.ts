import type { Ports } from "@cfs/engine";
import type { Enrolment } from "@cfs/namespace";
import { expect, test } from "vitest";
import { noLimits } from "./checked-limits.ts";
import { latencyWarnings, machineNamed } from "./rate-calls.ts";
import { reasonOfLine } from "./reasons.ts";

const [web, old] = ["a".repeat(32), "b".repeat(32)];
const enrolment: Enrolment = { id: web, role: "client", grants: [], name: "web", sinceSec: 1, untilSec: 9, revokedSec: null, keyring: "" };
const gone = { key: `client:${old}`, name: "gone", ...noLimits, weight: 5 };
const book = { enrolments: new Map([[web, enrolment]]), rates: new Map([[gone.key, gone]]) };
const mounts = [
  { clientId: "1".repeat(32), host: "web", mountpoint: "/mnt", certificate: web, isConnected: true },
  { clientId: "2".repeat(32), host: "plain", mountpoint: "/mnt", certificate: "", isConnected: true },
  { clientId: "3".repeat(32), host: "away", mountpoint: "/away", certificate: "", isConnected: false },
];

test("a machine is found by its mount, its certificate or its rule", () => {
  const keyOf = (name: string): string => machineNamed(book, mounts, name).key;
  for (const name of ["web", "web:/mnt", "1111", "aaaa"]) expect(keyOf(name)).toBe(`client:${web}`);
  expect(["plain", "gone", "bbbb"].map(keyOf)).toEqual(["client:plain", gone.key, gone.key]);
  expect(() => keyOf("/mnt")).toThrow(/several machines/);
  expect(() => keyOf("away")).toThrow(/NOT_FOUND/);
});

test("the verdict names the tenant that misses its target, and no other", () => {
  const figures = (name: string, missesTarget: boolean) => ({
    rule: { key: `tenant:${name}`, latencyTargetMs: 5 },
    total: {},
    name,
    slowShare: 0.125,
    missesTarget,
  });
  const engine = { rates: { figures: [figures("a", false), figures("b", true)] } } as unknown as Ports<"rates">;
  expect(latencyWarnings(engine).map((line) => reasonOfLine("latency-missed", line))).toMatchObject([
    { level: "warning", text: "tenant b misses its latency target of 5 ms in 13 % of its calls", command: "cfs top --once" },
  ]);
});
