/** A follower ends with the leader's records, whatever happens to the batches on their way. */
import { CfsError, silentLogger } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryKv, rulesWithBatches } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { encodeEntry } from "./entry-format.ts";
import { NamespaceMachine } from "./namespace-machine.ts";
import { decodeWrites } from "./state-batch-format.ts";
import type { StateBatch } from "./state-batch-format.ts";
import type { AppliedCommand } from "./state-machine.ts";

const clientOf = (number: number): ClientId => String(number).repeat(32) as ClientId;
const recordsOf = async ({ space }: NamespaceMachine): Promise<string[]> =>
  (await space.scan({ begin: "", end: "\xff", limit: 1000 })).map(({ key, value }) => `${key} ${Buffer.from(value).toString("hex")}`);

async function pair(version = rulesWithBatches) {
  const [clock, kv] = [new ManualClock(), new MemoryKv()];
  const open = (store: MemoryKv, own: ManualClock) =>
    NamespaceMachine.open({ kv: store, clock: own, logger: silentLogger, caches: {} }, 2, 0);
  const bed = {
    clock,
    leader: await open(new MemoryKv(), new ManualClock()),
    follower: await open(kv, clock),
    log: [] as AppliedCommand[],
    batches: [] as StateBatch[],
    run(command: Command) {
      const bytes = Uint8Array.from(encodeEntry({ clientId: null, seq: 0, seqCount: 0, command }));
      bed.log.push({ index: bed.log.length + 1, term: 1, command: bytes, payloadBytes: null });
      bed.leader.apply(bed.log.slice(-1), bed.log.length);
    },
    commit(count = Infinity) {
      const from = bed.follower.appliedIndex;
      const commands = bed.log.slice(from, from + count);
      const index = from + commands.length;
      if (index > from && !bed.follower.deferred.defer(commands, index)) bed.follower.apply(commands, index);
    },
    send() {
      bed.leader.store();
      for (const batch of bed.batches.splice(0)) bed.follower.deferred.take(batch);
    },
    async kill() {
      bed.clock = new ManualClock();
      bed.follower = await open(kv, bed.clock);
    },
  };
  bed.leader.onBatch = (make) => void bed.batches.push(make() as StateBatch);
  bed.run({ type: "format", clusterId: "c0".repeat(16), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  bed.run({ type: "raiseRules", version });
  bed.commit();
  bed.send();
  return bed;
}

test("batches may be lost, doubled, early and late, and the follower may be killed", async () => {
  const often = ["open", "close", "grant", "store", "commit", "deliver"];
  const steps = fc.array(fc.tuple(fc.constantFrom(...often, ...often, "wait", "read", "kill"), fc.nat(3)), {
    minLength: 40,
    maxLength: 80,
  });
  const property = fc.asyncProperty(steps, async (all) => {
    const bed = await pair();
    for (const [step, number] of all) {
      const [clientId, batch, committed] = [clientOf(number), bed.batches.at(-1 - number), bed.follower.appliedIndex];
      if (step === "open" || step === "close") bed.run({ type: `${step}Session`, clientId });
      if (step === "grant") bed.run({ type: "grantInodes", clientId, count: 8 });
      if (step === "store") bed.leader.store();
      if (step === "deliver" && batch !== undefined) bed.follower.deferred.take(batch);
      if (step === "wait") bed.clock.advance(number * 1000);
      if (step === "read") bed.follower.state.session(clientId);
      expect(bed.follower.appliedIndex).toBe(committed);
      if (step === "commit") bed.commit(1 + 2 * number);
      if (step === "kill") await bed.kill();
    }
    bed.commit();
    await Promise.all([bed.leader.close(), bed.follower.close()]);
    expect(await recordsOf(bed.follower)).toEqual(await recordsOf(bed.leader));
  });
  await fc.assert(property, { numRuns: 200 });
});

test("a follower runs no command while batches come, and all when they end", async () => {
  const bed = await pair();
  const apply = vi.spyOn(bed.follower, "apply");
  bed.run({ type: "openSession", clientId: clientOf(1) });
  bed.commit();
  // The log must keep the entry and its payload until the store has its effect.
  expect([await bed.follower.checkpoint(), bed.follower.isPayloadInUse(3)]).toEqual([2, true]);
  bed.send();
  expect(bed.follower.state.session(clientOf(1))).not.toBeNull();
  expect(apply).not.toHaveBeenCalled();
  bed.run({ type: "openSession", clientId: clientOf(2) });
  bed.commit();
  bed.clock.advance(3000);
  expect([apply.mock.calls.length, await bed.follower.checkpoint()]).toEqual([1, 4]);
});

test("no batch leaves while a node may be too old for it", async () => {
  const bed = await pair(rulesWithBatches - 1);
  bed.run({ type: "openSession", clientId: clientOf(1) });
  bed.leader.store();
  expect(bed.batches).toEqual([]);
});

test("a deferred command that throws stops the node, and the store stays whole", async () => {
  const { follower, clock } = await pair();
  const onFailed = (follower.deferred.onFailed = vi.fn<() => void>());
  follower.store();
  follower.deferred.defer([{ index: 3, term: 1, command: Uint8Array.of(99), payloadBytes: null }], 3);
  clock.advance(3000);
  expect(onFailed).toHaveBeenCalledOnce();
  expect(() => follower.state).toThrow("CORRUPT");
  expect(await follower.checkpoint()).toBe(2);
});

test("a batch whose records are of another entry is dropped, and the node goes on", async () => {
  const bed = await pair();
  bed.run({ type: "openSession", clientId: clientOf(1) });
  bed.leader.store();
  bed.run({ type: "openSession", clientId: clientOf(2) });
  bed.commit();
  const batch = bed.batches[0] as StateBatch;
  for (const wrong of [{ index: 4 }, { bytes: new Uint8Array(0) }])
    expect(() => bed.follower.deferred.take({ ...batch, ...wrong })).toThrow("CORRUPT");
  expect(bed.follower.state.session(clientOf(2))).not.toBeNull();
});

test("a batch whose commit does not come is not kept", async () => {
  const bed = await pair();
  const apply = vi.spyOn(bed.follower, "apply");
  for (const round of [1, 2]) {
    bed.run({ type: "openSession", clientId: clientOf(round) });
    bed.send();
    bed.clock.advance(3000);
    bed.commit();
    expect(apply).toHaveBeenCalledTimes(round);
  }
});

test("a follower defers a bounded number of commands", async () => {
  const bed = await pair();
  for (let count = 0; count < 9_000; count++) bed.run({ type: "openSession", clientId: clientOf(1) });
  bed.commit();
  expect(bed.follower.appliedIndex - (await bed.follower.checkpoint())).toBe(8_192);
});

test("a snapshot replaces the deferred commands, and batches go on behind it", async () => {
  const bed = await pair();
  bed.run({ type: "openSession", clientId: clientOf(1) });
  bed.commit();
  bed.run({ type: "closeSession", clientId: clientOf(1) });
  const reader = bed.leader.openSnapshot();
  const writer = bed.follower.receiveSnapshot(reader.index);
  await writer.write(0, (await reader.read(0, 1 << 20)).bytes);
  await writer.finish();
  await writer.activate();
  bed.run({ type: "openSession", clientId: clientOf(2) });
  bed.commit();
  expect(bed.follower.state.session(clientOf(1))).toBeNull();
  bed.send();
  await bed.follower.close();
  expect(await recordsOf(bed.follower)).toEqual(await recordsOf(bed.leader));
});

test("a follower that expects a mark stops at its entry, also inside the span of a batch", async () => {
  const bed = await pair();
  bed.run({ type: "openSession", clientId: clientOf(1) });
  bed.commit();
  const expected = bed.follower.expectMark(7);
  bed.run({ type: "compareReplicas", step: { mark: 6 } });
  bed.run({ type: "openSession", clientId: clientOf(2) });
  bed.run({ type: "compareReplicas", step: { mark: 7 } });
  bed.run({ type: "openSession", clientId: clientOf(3) });
  bed.send();
  bed.commit();
  expected.cancel();
  await using snapshot = await expected.snapshot;
  expect([1, 2, 3].map((number) => snapshot.get(`C${clientOf(number)}`) !== null)).toEqual([true, true, false]);
});

test("any bytes are records, or CORRUPT", () => {
  const property = fc.property(fc.uint8Array({ max: 4 }), (bytes) => {
    try {
      return decodeWrites(bytes).length <= bytes.length / 2;
    } catch (reason) {
      return reason instanceof CfsError && reason.code === "CORRUPT";
    }
  });
  expect(fc.check(property, { numRuns: 2000 }).counterexample).toBeNull();
});
