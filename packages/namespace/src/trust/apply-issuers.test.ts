import { errnoByCode } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithIssuers } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { issuersMax } from "./issuer-records.ts";
import type { TrustChange } from "./trust-records.ts";

function cluster(version = rulesWithIssuers) {
  const state = new KvState(new MemoryKv());
  const run = (command: Command): number => applyCommand(state, command, { clientId: null, payloadIndex: null }).errno;
  run({ type: "format", clusterId: "c".repeat(32), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  run({ type: "raiseRules", version });
  const change = (what: TrustChange, nowSec = 5): number => run({ type: "changeTrust", nowSec, change: what });
  const set = (name: string, url = "one", keys = ""): number =>
    change({ kind: "setIssuer", settings: { name, url, audience: "cfs", keys, keysUrl: "", ca: "" } });
  const allow = (issuer: string, pattern: string, grants: string[] = [], isDenied = false): number =>
    change({ kind: "setSubject", issuer, rule: { pattern, grants, isDenied } });
  const enrol = (number: number, issuer: string, principal: string, grants: string[] = [], nowSec = 5): number => {
    const times = { sinceSec: nowSec, untilSec: nowSec + 20, revokedSec: null };
    const enrolment = { id: String(number).padStart(32, "0"), role: "client" as const, grants, name: "", keyring: "", ...times };
    return change({ kind: "enrolByIdentity", enrolment, ticket: { issuer, principal, untilSec: nowSec + 10 } }, nowSec);
  };
  const active = (): boolean[] => [...state.trust().enrolments.values()].map(({ revokedSec }) => revokedSec === null);
  return { change, set, allow, enrol, active };
}

test("there is no issuer while a node may be too old for it, and none beyond the limit", () => {
  expect(cluster(rulesWithIssuers - 1).set("a")).toBe(errnoByCode.NOT_SUPPORTED);
  const { set } = cluster();
  for (let number = 0; number < issuersMax; number++) set(String(number));
  expect([set("more"), set("0")]).toEqual([errnoByCode.NO_SPACE, 0]);
});

test("the exact rule counts, then the longest one, and only for its own issuer", () => {
  const { set, allow, enrol } = cluster();
  const made = [set("a"), set("b"), allow("a", "*"), allow("a", "ns:*", [], true), allow("a", "ns:ada"), allow("b", "ns:ada")];
  expect(new Set([...made, enrol(1, "a", "other"), enrol(2, "a", "ns:ada")])).toEqual(new Set([0]));
  const refused = [enrol(3, "a", "ns:adam"), enrol(3, "b", "other"), enrol(3, "a", "other", ["root"]), enrol(2, "b", "ns:ada")];
  expect(new Set(refused)).toEqual(new Set([errnoByCode.NOT_PERMITTED]));
});

test("a change revokes the machines from which it takes a right, and no others", () => {
  const { set, allow, enrol, change, active } = cluster();
  for (const [number, name] of ["a", "b", "c", "d"].entries())
    expect([set(name), allow(name, "x@A", ["root"]), enrol(number, name, "x@A", ["root"])]).toEqual([0, 0, 0]);
  set("a", "one", "new keys");
  allow("a", "x@A", ["manage:/k8s", "root"]);
  change({ kind: "setPrincipal", rule: { pattern: "x@A", grants: [], isDenied: true } });
  expect(active()).toEqual([true, true, true, true]);
  set("b", "another");
  change({ kind: "dropSubject", issuer: "c", pattern: "x@A" });
  change({ kind: "dropIssuer", issuer: "d" });
  expect(active()).toEqual([true, false, false, false]);
});

test("machines of one subject come and go without filling the book", () => {
  const { set, allow, enrol, active } = cluster();
  expect([set("a"), allow("a", "node")]).toEqual([0, 0]);
  for (let number = 0; number < 10_100; number++) expect(enrol(number, "a", "node", [], number)).toBe(0);
  expect(active()).toEqual(Array.from({ length: 21 }, () => true));
});
