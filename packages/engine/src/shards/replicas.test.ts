/**
 * The replicas of three nodes with three shards: who leads, how others take over, and when a leader
 * may answer. Real drivers and logs; the network is a function call.
 */
import { silentLogger, systemClock } from "@cfs/core";
import { MemoryKv } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { PeerItem } from "@cfs/replication";
import { FileGroupLog } from "@cfs/replication";
import { MemoryIo, seededRandom } from "@cfs/storage";
import { afterEach, expect, test, vi } from "vitest";
import { loneTeam, openAllShards } from "../testing/lone-shards.ts";
import { firstGroup, Replicas } from "./replicas.ts";
import type { Shards } from "./shards.ts";
import type { Team } from "./team.ts";

const shardCount = 3;
const patience = { timeout: 20_000, interval: 20 };

class Net {
  readonly nodes: Map<number, { readonly replicas: Replicas; readonly close: () => Promise<void> }> = new Map();
  /** Nobody hears them, and they hear nobody. */
  readonly cut: Set<number> = new Set();

  readonly stores: readonly MemoryKv[] = [new MemoryKv(), new MemoryKv(), new MemoryKv()];

  async add(self: number): Promise<Replicas> {
    const io = new MemoryIo({ random: seededRandom(self) }, { poolBytes: 64 << 20 });
    await io.makeDirectory("/drive");
    const parts = { clock: systemClock(), random: seededRandom(10 + self), logger: silentLogger };
    const log = await FileGroupLog.open(
      { io, crc32c, ...parts },
      {
        drives: [{ driveId: "d".repeat(32), path: "/drive" }],
        clusterId: "c0".repeat(16),
        nodeId: `${self}`.repeat(32),
        fileBytes: 4 << 20,
      },
    );
    const peers = { send: (to: number, batch: readonly PeerItem[]) => this.#carry(self, to, batch) };
    const options = { shardCount, self, caches: { inodes: 10, dirents: 10 }, compactBytes: 1 << 20 };
    const replicas = await Replicas.open({ log, kv: this.stores[self - 1] as MemoryKv, peers, ...parts }, options, (reason) => {
      throw reason;
    });
    const close = async (): Promise<void> => {
      await replicas.close();
      await log.close();
    };
    this.nodes.set(self, { replicas, close });
    return replicas;
  }

  #carry(from: number, to: number, batch: readonly PeerItem[]): void {
    if (this.cut.has(from) || this.cut.has(to)) return;
    setImmediate(() => this.nodes.get(to)?.replicas.driver.receive(from, batch));
  }

  async close(): Promise<void> {
    for (const { close } of this.nodes.values()) await close();
  }
}

let net = new Net();
afterEach(async () => {
  await net.close();
  net = new Net();
});

/** Begins an epoch in which the node has all shards. */
async function openShards(replicas: Replicas): Promise<Shards> {
  if (replicas.isOnlyVoter) await replicas.elect();
  if (replicas.leader !== replicas.self) throw new Error("it does not lead the first shard");
  for (const other of net.nodes.values())
    if (!net.cut.has(other.replicas.self)) other.replicas.follow(loneTeam(other.replicas, systemClock(), replicas.self));
  return openAllShards({ replicas, clock: systemClock(), random: seededRandom(1), logger: silentLogger });
}

const lead = async (replicas: Replicas): Promise<Team> => (await openShards(replicas)).team;

async function threeNodes(): Promise<readonly [Replicas, Replicas, Replicas]> {
  const nodes = [await net.add(1), await net.add(2), await net.add(3)] as const;
  const [first] = nodes;
  await lead(first);
  for (const group of first.groups) {
    await first.driver.changeConfiguration(group, {
      type: "change",
      steps: [
        { type: "addVoter", node: 2 },
        { type: "addVoter", node: 3 },
      ],
      transition: "auto",
    });
    await vi.waitFor(() => expect(first.driver.status(group).configuration.votersOutgoing).toEqual([]), patience);
  }
  return nodes;
}

test("the leader of the first shard gets the others, and another node takes over when it is lost", async () => {
  const [first, second, third] = await threeNodes();
  const leadership = await lead(first);
  expect([first.isOnlyVoter, leadership.isOver, first.driver.holdsLease(firstGroup)]).toEqual([false, false, true]);
  // Another node wins a shard: it gives it back, and the leadership of before is over.
  expect(first.driver.transferLeadership(3, 2)).toBe(true);
  await leadership.over;
  await lead(first);
  expect(second.driver.status(3).role).toBe("follower");

  const before = await lead(first);
  net.cut.add(1);
  const heir = await Promise.any([second, third].map((node) => vi.waitFor(() => lead(node), patience)));
  expect(heir.epoch).toBeGreaterThan(before.epoch);
  await before.over;
  expect(first.driver.holdsLease(firstGroup)).toBe(false);
});

test("a node that is about to stop hands over at once", async () => {
  const [first, second, third] = await threeNodes();
  await lead(first);
  await first.handOver([1, 2, 3]);
  expect(first.driver.status(firstGroup).role).toBe("follower");
  await Promise.any([second, third].map((node) => vi.waitFor(() => lead(node), patience)));
});

const command = { type: "refuse", errno: 5 } as const;

test("work of an earlier leadership proposes nothing when the node leads again", async () => {
  const [first] = await threeNodes();
  const shards = await openShards(first);
  first.driver.transferLeadership(3, 2);
  await shards.team.over;
  await lead(first);
  await expect(shards.first.run(command)).rejects.toThrow("has lost the leadership");
  await shards.close();
});

test("a new leader gets a shard in which it is behind, and only the payload that was committed", async () => {
  const [first, second, third] = await threeNodes();
  const before = await openShards(first);
  net.cut.add(3);
  const proposal = { clientId: null, seq: 0, seqCount: 0, command, payload: Buffer.from("bytes") };
  const { index } = (await before.list[1]?.propose(proposal)) ?? expect.unreachable("there are three shards");
  const { term } = first.driver.status(2);
  net.cut.add(1).delete(3);
  await vi.waitFor(() => {
    if (third.leader !== 3) third.driver.steer(firstGroup, (raft) => raft.nominate(3));
    expect(third.leader).toBe(3);
  }, patience);
  const after = await openShards(third);
  const shard = after.list[1] ?? expect.unreachable("there are three shards");
  shard.fetchPayload = (wanted, wantedTerm) => second.driver.readPayload(2, wanted, wantedTerm);
  expect(Buffer.from(await shard.readPayload(index)).toString()).toBe("bytes");
  expect(shard.machine.payloadTerm(index)).toBe(term);
  await Promise.all([before.close(), after.close()]);
});

test("a former voter frees its records and payloads, and can vote again", async () => {
  const [first, second] = await threeNodes();
  const shards = await openShards(first);
  const shard = shards.list[1] ?? expect.unreachable("there are three shards");
  const change = (type: "remove" | "addVoter"): Promise<unknown> =>
    first.driver.changeConfiguration(2, { type: "change", steps: [{ type, node: 2 }], transition: "auto" });
  const records = async (): Promise<unknown> => net.stores[1]?.scan({ begin: "s\0\x02", end: "s\0\x03", limit: 10 });
  net.cut.add(3);
  const { index } = await shard.propose({ clientId: null, seq: 0, seqCount: 0, command, payload: Buffer.from("bytes") });
  net.cut.delete(3);
  await change("remove");
  await second.machine(2).checkpoint();
  const floor = { index: shard.appliedIndex, term: shard.term };
  expect(await second.release(2, { ...floor, index: index - 1 })).toBe(false);
  expect(await records()).not.toEqual([]);
  await second.driver.readPayload(2, index);

  await expect.poll(() => second.release(2, floor), patience).toBe(true);
  expect([await records(), second.heldGroups, second.driver.status(2).term]).toEqual([[], [1, 3], floor.term]);
  await expect(second.driver.readPayload(2, index)).rejects.toThrow("NOT_FOUND");

  await change("addVoter");
  await expect.poll(() => second.machine(2).appliedIndex, patience).toBe(shard.appliedIndex);
  expect([second.machine(2).floor, shards.team.isOver]).toEqual([floor, false]);
  await shards.close();
});
