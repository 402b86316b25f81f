/**
 * A real engine whose segments lie on the drives of three nodes: any of them can be lost, and what
 * a lost one had is stored on the others.
 */
import { CfsError } from "@cfs/core";
import { leftPlaceRange } from "@cfs/namespace";
import type { FragmentPlace } from "@cfs/namespace";
import type { MemoryTransport } from "@cfs/rpc";
import { expect, test, vi } from "vitest";
import { ClusterBed } from "./testing/cluster-bed.ts";
import type { EngineBed } from "./testing/engine-bed.ts";

const soon = { timeout: 20_000, interval: 20 };

async function isFreed({ engine, io }: EngineBed, place: FragmentPlace): Promise<boolean> {
  const target = io.pool.take(4096);
  try {
    await engine.segments.drive(place.drive)?.read(place, 0, target);
    return target.every((byte) => byte === 0);
  } catch (reason) {
    // A closed container goes with its last fragment.
    if (CfsError.from(reason).code === "NOT_FOUND") return true;
    throw reason;
  } finally {
    io.pool.give(target);
  }
}

test("a node that reaches no other stores no segment, and its reads wait", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed, others } = cluster;
  vi.spyOn(bed.replicas, "voters", "get").mockReturnValue([1, 2, 3]);
  await cluster.write(1);
  const [ino, bytes] = [...bed.files][0] ?? expect.unreachable("there is a file");
  const client = await bed.connect();
  for (const { transport, address } of others) (transport as MemoryTransport).cut(address);
  await expect(cluster.write(1)).rejects.toMatchObject({ code: "UNREACHABLE" });
  const attempts = vi.spyOn(bed.engine.reads, "read");
  const reading = client.read(ino, 0, bytes.length);
  await Promise.race([reading, vi.waitFor(() => expect(attempts.mock.calls.length).toBeGreaterThan(1), soon)]);
  for (const { transport, address } of others) (transport as MemoryTransport).heal(address);
  expect(Buffer.concat((await reading).parts).equals(bytes)).toBe(true);
});

test("data that was collected before a node became slow is stored with that node", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed } = cluster;
  const { segments } = bed.engine;
  const { writer } = bed.work;
  const [ino, lengthBytes] = [await bed.create(), writer.rawBytesMax];
  vi.spyOn(segments, "setFast").mockReturnValue();
  expect(segments.trySetSlow([4, 5])).toBe(true);
  expect(writer.rawBytesMax).toBeLessThan(lengthBytes);
  await bed.write({ ino, offsetBytes: 0, lengthBytes });
  expect(await cluster.nodes()).toEqual(["112233"]);
  expect(await bed.check()).toEqual([]);
});

test("any of three nodes can be lost, and what is written meanwhile is safe as well", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed, others } = cluster;
  await cluster.write(4);
  expect(await cluster.nodes()).toEqual(Array.from({ length: 4 }, () => "112233"));
  const before = (await bed.segments()).map(({ places }) => structuredClone(places));
  for (const other of others) {
    const transport = other.transport as MemoryTransport;
    transport.cut(other.address);
    expect(await bed.check()).toEqual([]);
    await cluster.write(1);
    transport.heal(other.address);
    await vi.waitFor(() => expect(bed.engine.segments.driveIndexes).toHaveLength(6), soon);
  }
  // What was written meanwhile may spread to a node that is back. Nothing else moves.
  expect((await bed.segments()).slice(0, 4).map(({ places }) => places)).toEqual(before);
  expect(bed.work.repairer.progress.problems).toEqual([]);
  expect(await bed.check()).toEqual([]);
});

test("what a node had that stays away is stored on the others, and the node is used again when it comes back", async () => {
  await using cluster = await ClusterBed.start(4, 200);
  const { bed, others } = cluster;
  await cluster.write(6);
  const [lost] = others;
  if (lost === undefined) expect.unreachable("there are other nodes");
  await lost.kill();
  await vi.waitFor(async () => expect((await cluster.nodes()).join("")).not.toContain("2"), soon);
  await bed.work.repairer.drain();
  expect(bed.work.repairer.progress).toMatchObject({ problems: [] });
  expect(await bed.check()).toEqual([]);
  await lost.begin();
  await vi.waitFor(() => expect(bed.engine.segments.driveIndexes).toHaveLength(8), soon);
  await cluster.write(4);
  expect((await cluster.nodes()).join("")).toContain("2");
  expect(await bed.check()).toEqual([]);
});

test("the space of a deleted segment comes back when the node that was away does", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed, others } = cluster;
  await cluster.write(1);
  const [away] = others;
  if (away === undefined) expect.unreachable("there are other nodes");
  const transport = away.transport as MemoryTransport;
  transport.cut(away.address);
  const places = (await bed.segments()).flatMap((segment) => segment.places.filter(({ drive }) => drive === 2 || drive === 3));
  const [ino] = bed.files.keys();
  if (ino === undefined) expect.unreachable("a file was written");
  await bed.punch(ino, 0, 700_000);
  // The other nodes have freed their fragments.
  const [own] = (await bed.segments()).flatMap((segment) => segment.places.filter(({ drive }) => drive === 0));
  if (own === undefined) expect.unreachable("each node has fragments");
  await vi.waitFor(async () => expect(await isFreed(bed, own)).toBe(true), soon);
  // The record does not wait for the node. Its places there are queued.
  await vi.waitFor(async () => expect(await bed.segments()).toEqual([]), soon);
  expect(await bed.engine.shards.first.state.references.scanLeft({ ...leftPlaceRange, limit: 9 })).toHaveLength(2);
  transport.heal(away.address);
  await vi.waitFor(async () => expect(await Promise.all(places.map((place) => isFreed(bed, place)))).toEqual([true, true]), soon);
});
