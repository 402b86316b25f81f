/** No order of grants, loans and repeated commands gives an inode count twice. */
import type { ClientId } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithLoans } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { loanFrom, pastLostCounts } from "../state/number-ranges.ts";
import type { CountRange } from "../state/records.ts";
import { runs } from "../testing/runs.ts";

const [clientId, shardCount] = ["a".repeat(32) as ClientId, 3];
const run = (state: KvState, command: Command) => applyCommand(state, command, { clientId: null, payloadIndex: null });

function newShard(shard: number, version = rulesWithLoans): KvState {
  const state = new KvState(new MemoryKv());
  run(state, { type: "format", clusterId: "c", shard, shardCount, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  run(state, { type: "raiseRules", version });
  run(state, { type: "openSession", clientId });
  return state;
}

test("granted counts are distinct, and lie below the counter of their shard", () => {
  const moves = fc.array(fc.tuple(fc.nat(9), fc.nat(shardCount - 1), fc.nat(100_000)), { minLength: 100, maxLength: 100 });
  const property = fc.property(moves, (all) => {
    const shards = [0, 1, 2].map((shard) => ({ state: newShard(shard), loans: [] as CountRange[] }));
    const granted: CountRange[] = [];
    for (const [what, shard, number] of all) {
      const { state, loans } = shards[shard]!;
      if (what < 4) granted.push(run(state, { type: "grantInodes", clientId, count: number + 1 }).granted!);
      if (what < 4) expect(granted.at(-1)?.end).toBeLessThanOrEqual(state.superblock()!.nextInodeCount);
      else if (what < 6) {
        const command = { type: "lendInodes", ...loanFrom(state.superblock()!, number)! } as const;
        shards[number % shardCount]?.loans.push(run(state, command).granted!);
        expect(run(state, command).granted).toBeUndefined();
      } else if (what === 9) state.setSuperblock(pastLostCounts(state.superblock()!, number));
      else if (loans.length > 0) run(state, { type: "borrowInodes", ...loans[number % loans.length]! });
    }
    granted.sort((one, other) => one.begin - other.begin);
    expect(granted.filter(({ begin }, at) => begin < (granted[at - 1]?.end ?? 0))).toEqual([]);
  });
  fc.assert(property, { numRuns: runs(50) });
});

test.each([
  [rulesWithLoans - 1, 300],
  [rulesWithLoans, 128],
])("under rules %i a session keeps %i of 300 ranges", (version, keptCount) => {
  const state = newShard(1, version);
  const granted = Array.from({ length: 300 }, () => run(state, { type: "grantInodes", clientId, count: 65_536 }).granted);
  expect(state.session(clientId)?.grants).toEqual(granted.slice(-keptCount));
});
