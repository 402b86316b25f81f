/** The first screen of the status and that of `cfs top` fit, whatever they have to show. */
import type { Reason, StatusReply, TopReply } from "@cfs/api";
import fc from "fast-check";
import { expect, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { printFirstScreen } from "./first-screen.ts";
import { topLines } from "./top-screen.ts";

const many = <Item>(count: number, make: (at: number) => Item): Item[] => Array.from({ length: count }, (_, at) => make(at));
const reasonOf = (level: Reason["level"], code: string, text: string): Reason => ({
  level,
  code,
  text,
  subject: "",
  advice: "do this",
  command: "cfs x",
  manual: "x.md",
  cause: "",
  isConsequence: false,
});

function screenOf(more: Partial<StatusReply>, health: object = { level: "ok", notes: [] }): string[] {
  const details = {
    health,
    reencode: {},
    nodes: many(512, () => ({ state: "NODE_UP", labels: [] })),
    protection: { drives: 2, nodes: 2, domains: 1, domainLabel: "rack" },
    layout: { k: 8, m: 2 },
    space: { rawTotalBytes: 100, reserveBytes: 2, preparedBytes: 1, freeBytes: 47 },
    inodes: 4e9,
    sessions: many(1_024, () => ({})),
    snapshots: { count: 1_000, heldBytes: 2 ** 50 },
    trash: { entryCount: 1e9, heldBytes: 2 ** 50 },
    tier: { state: "active", lagMs: 5_000, atRiskBytes: 2 ** 30, safeMs: 1 },
  };
  const sizes = { usedBytes: 2 ** 52, availableBytes: 2 ** 52, uptimeMs: 1e10, connections: 1_000, version: "0.2.0" };
  const trend = { state: "growing", text: "grows by 24.0 TiB a day over the last 14 d 0 h; not full within 140 days" };
  const lists = { drives: many(6_144, () => ({ state: "DRIVE_ONLINE" })), waits: many(100, () => ({})), warnings: [] };
  const memory = memoryUi({});
  printFirstScreen(
    "server.example.com:9400",
    { details, trend, verdict: null, ...sizes, ...lists, ...more } as unknown as StatusReply,
    memory.ui,
  );
  return memory.outText().trimEnd().split("\n");
}

test("the largest healthy cluster fits into 24 lines of 80 columns", () => {
  const lines = screenOf({}, { level: "ok", notes: many(600, (at) => `note ${at} `.repeat(40)) });
  expect(lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / 80)), 0)).toBeLessThanOrEqual(23);
  expect(lines).toEqual(expect.arrayContaining(["  and 597 more notes", "may fail now  2 drives, or 2 servers, or 1 rack"]));
});

test("gateways do not count as mounts", () => {
  expect(screenOf({ connections: 1_024, gatewayCount: 1_023 })).toContainEqual(
    expect.stringMatching(/^mounts +1 connected, and 1,023 gateways/),
  );
});

test("many problems of one kind do not hide another kind", () => {
  const reasons = [...many(40, (at) => reasonOf("warning", "down", `${at} is down`)), reasonOf("warning", "full", "it is full")];
  const lines = screenOf({ verdict: { level: "warning", isServing: true, reasons, mayFail: null } });
  expect(lines.slice(3, 9)).toEqual(["  ! 2 is down; do this", "    and 37 more of this kind", "    next: cfs x", "    manual: x.md", "  ! it is full; do this", "    next: cfs x"]); // prettier-ignore
});

test("all warnings of an older server are shown", () => {
  expect(
    screenOf({ warnings: many(5, String) }, { level: "critical", notes: [] })
      .slice(0, 6)
      .join(),
  ).toMatch(/critical.*! 0.*! 4$/);
});

test("cfs top fits into any terminal, and a name cannot control it", () => {
  const load = { operations: 1e6, readBytes: 1e12, writtenBytes: 0 };
  const size = fc.record({ columns: fc.integer({ min: 1, max: 200 }), rows: fc.integer({ min: 1, max: 60 }) });
  fc.assert(
    fc.property(size, fc.array(fc.string({ unit: "binary", size: "medium" }), { maxLength: 30 }), ({ columns, rows }, names) => {
      const files = names.map((path) => ({ path, inode: 1, load, uids: [1, 2, 3] }));
      const top: TopReply = { windowMs: 0, total: load, mountCount: 1, mounts: [], users: [{ uid: 1, load }], directories: files, files };
      const lines = topLines(top, { columns, rows, paint: (_, text) => text, userName: String });
      expect(lines.length <= rows && lines.every((line) => Array.from(line).length <= columns && !/\p{Cc}/u.test(line))).toBe(true);
    }),
  );
});

test("cfs top counts gateways apart from mounts", () => {
  const total = { operations: 0, readBytes: 0, writtenBytes: 0 };
  const top: TopReply = { windowMs: 0, total, mountCount: 3, gatewayCount: 2, mounts: [], users: [], directories: [], files: [] };
  expect(topLines(top, { columns: 80, rows: 24, paint: (_, text) => text, userName: String })[0]).toMatch(/^1 mount and 2 gateways: /);
});
