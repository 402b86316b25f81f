/**
 * While a server of an earlier release may hold a replica, no command makes records that it lacks.
 */
import { errnoByCode } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "./apply.ts";
import type { Command } from "./commands.ts";
import { MemoryKv } from "./kv/memory-kv.ts";
import { KvState } from "./state/kv-state.ts";

test.each<Command>([
  { type: "changeSnapshots", change: { kind: "keep", cut: 1 } },
  { type: "changeQuotas", change: { kind: "count", inos: [], isLast: true } },
  { type: "changeKeep", change: { kind: "wait", steps: [] } },
  { type: "changeTrash", change: { kind: "purge", ids: [] } },
  { type: "changeDedupe", change: { kind: "share", swaps: [] } },
])("$type begins with version 6 of the rules", (command) => {
  const state = new KvState(new MemoryKv(), {});
  const run = (one: Command): number => applyCommand(state, one, { clientId: null, payloadIndex: null }).errno;
  const drives = [{ index: 0, id: "drive", node: 1, state: "ok" }] as const;
  run({ type: "format", clusterId: "test", shard: 0, shardCount: 1, drives, uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  expect([run({ type: "raiseRules", version: 5 }), run(command)]).toEqual([0, errnoByCode.NOT_SUPPORTED]);
  expect([run({ type: "raiseRules", version: 6 }), run(command)]).toEqual([0, 0]);
});

test("the list of restores begins with version 10 of the rules", () => {
  const state = new KvState(new MemoryKv(), {});
  const run = (one: Command): number => applyCommand(state, one, { clientId: null, payloadIndex: null }).errno;
  const drives = [{ index: 0, id: "drive", node: 1, state: "ok" }] as const;
  const command = { type: "changeTrash", change: { kind: "jobs", text: "[]" } } as const;
  run({ type: "format", clusterId: "test", shard: 0, shardCount: 1, drives, uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  expect([run({ type: "raiseRules", version: 9 }), run(command), state.trash.jobs]).toEqual([0, errnoByCode.NOT_SUPPORTED, null]);
  expect([run({ type: "raiseRules", version: 10 }), run(command), state.trash.jobs]).toEqual([0, 0, "[]"]);
});
