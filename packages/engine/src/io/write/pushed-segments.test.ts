/** What nodes take from a mount that packs segments itself, and what they keep of the rest. */
import { randomBytes } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { OutgoingSegment, SegmentPiece, SessionClient } from "@cfs/session/client";
import { Containers, LocalDrive, nativeCodec, NativePacker } from "@cfs/storage";
import { afterEach, expect, test, vi } from "vitest";
import { ClusterBed } from "../../testing/cluster-bed.ts";

const soon = { timeout: 20_000, interval: 10 };
const lengthBytes = 600_000;
const source = { pause: () => undefined, resume: () => undefined };
const memory = { takeOrWait: async (bytes: number) => new Uint8Array(bytes), give: () => undefined };
const flags = { setTimes: true, killSetId: false, spill: false, caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };

afterEach(() => void vi.restoreAllMocks());

/** Returns a function that counts the fragments that were stored and not freed since. */
function watchFragments(): () => number {
  const [stores, frees] = [vi.spyOn(Containers.prototype, "store"), vi.spyOn(Containers.prototype, "free")];
  return () => stores.mock.calls.length - frees.mock.calls.length;
}

function pieceOf(ino: InodeNumber): SegmentPiece {
  return { ino, offsetBytes: 0, lengthBytes, views: [randomBytes(lengthBytes)] };
}

/** Does what a mount does. `change` sees the fragments before they leave. */
async function pushOnly(
  { bed, others }: ClusterBed,
  client: SessionClient,
  piece: SegmentPiece,
  change?: (fragments: Uint8Array[]) => unknown,
  askedBytes = lengthBytes,
): Promise<string> {
  const { token, segment, k, m, addresses } = await client.allot(piece.ino, askedBytes);
  const packer = Object.assign(new NativePacker(memory, client.clusterId), { outBytesMax: Infinity });
  const packed = await packer.pack([piece], { id: segment, generation: 1, k, m });
  const sizeBytes = packed.fragmentBytes + 4096;
  const fragments = addresses.map((_, index) => packed.fragments.slice(index * sizeBytes, (index + 1) * sizeBytes));
  await change?.(fragments);
  fragments.forEach((bytes, index) => [bed, ...others][Number(addresses[index]?.at(-1)) - 1]?.inbox.put({ token, index }, bytes, source));
  return token;
}

async function push(...what: Parameters<typeof pushOnly>): Promise<string> {
  const [[, client, { ino }], token] = [what, await pushOnly(...what)];
  await client.storeAllotted(ino, token);
  return token;
}

/** Writes the piece, and claims that the segment of the token holds it. */
async function write({ bed }: ClusterBed, client: SessionClient, { views, ...range }: SegmentPiece, token: string): Promise<void> {
  const seq = client.durableSeq + 1;
  client.sender = { groupBytesMin: 1, takes: () => true, send: async () => [token] };
  client.submit(seq, { type: "write", ...range, source: { kind: "payload" }, ...flags }, views, null);
  bed.files.set(range.ino, Buffer.concat(views));
  await vi.waitFor(() => expect(client.durableSeq).toBe(seq), soon);
}

function flip(fragment: Uint8Array | undefined, offsets: readonly number[], isSealed: boolean): void {
  if (fragment === undefined) expect.unreachable("the segment has the fragment");
  const header = nativeCodec.decodeHeader(fragment.subarray(0, 4096));
  for (const at of offsets) fragment[4096 + at] = (fragment[4096 + at] ?? 0) ^ 1;
  if (isSealed) nativeCodec.sealFragment(fragment, header, header.index);
}

test("a wrong segment is rejected and freed, and its mount gets no other allotment", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const [ino, kept] = [await cluster.bed.create(), watchFragments()];
  const faults: [string, (fragments: Uint8Array[]) => unknown][] = [
    ["is not the parity", (all) => flip(all[5], [150_000], true)],
    ["is not the parity", (all) => flip(all[0], [7, 7 + 8192], true)],
    ["wrong checksum", (all) => flip(all[4], [0], false)],
    ["header of another one", (all) => all.reverse()],
    ["wrong size", (all) => (all[2] = Buffer.concat([...all.slice(2, 3), Buffer.alloc(4096)]))],
  ];
  for (const [text, change] of faults) {
    const client = await cluster.bed.connect();
    await expect(push(cluster, client, pieceOf(ino), change)).rejects.toThrow(text);
    await expect(client.allot(ino, lengthBytes)).rejects.toMatchObject({ code: "CORRUPT" });
    await vi.waitFor(() => expect(kept()).toBe(0), soon);
  }
});

test("nothing stays of a segment that lacks a fragment, meets a drain, or loses its mount", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed } = cluster;
  const [ino, client, kept] = [await bed.create(), await bed.connect(), watchFragments()];
  await expect(push(cluster, client, pieceOf(ino), (all) => all.pop())).rejects.toMatchObject({ code: "TIMED_OUT" });
  await vi.waitFor(() => expect(kept()).toBe(0), soon);
  await push(cluster, client, pieceOf(ino));
  const drain = async (): Promise<void> => {
    await bed.run({ type: "setDrive", drive: { index: 5, id: "5".repeat(32), node: 3, state: "draining" } });
    bed.engine.table.plan();
  };
  await expect(push(cluster, client, pieceOf(ino), drain)).rejects.toMatchObject({ code: "AGAIN" });
  expect(kept()).toBe(6);
  bed.cut();
  await vi.waitFor(() => expect(kept()).toBe(0), soon);
  bed.heal();
});

test("a token works once, for its own mount and its own writes", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed } = cluster;
  const [one, other, kept] = [await bed.connect(), await bed.connect(), watchFragments()];
  const [piece, packedByServer] = [pieceOf(await bed.create()), vi.spyOn(bed.work.writer, "write")];
  const token = await push(cluster, one, piece);
  await write(cluster, other, pieceOf(piece.ino), token);
  expect(await bed.check()).toEqual([]);
  await write(cluster, one, piece, token);
  expect([await bed.check(), packedByServer.mock.calls.length]).toEqual([[], 1]);
  await write(cluster, one, pieceOf(piece.ino), token);
  await write(cluster, one, pieceOf(await bed.create()), await push(cluster, one, piece));
  expect([await bed.check(), bed.rejections, packedByServer.mock.calls.length]).toEqual([[], [], 3]);
  await vi.waitFor(async () => expect(kept()).toBe(6 * (await bed.segments()).length), soon);
});

test("an open allotment takes any length up to its own, and an exact one takes no other", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed } = cluster;
  const [client, piece] = [await bed.connect(), pieceOf(await bed.create())];
  await write(cluster, client, piece, await push(cluster, client, piece, undefined, 16 << 20));
  expect(await bed.check()).toEqual([]);
  await expect(push(cluster, await bed.connect(), piece, undefined, lengthBytes + 1)).rejects.toThrow("wrong chunks");
  // These drives are small, so the allotment ends at 2 MiB.
  const large = { ...piece, lengthBytes: 3 << 20, views: [randomBytes(3 << 20)] };
  await expect(push(cluster, client, large, undefined, 16 << 20)).rejects.toThrow("wrong size");
});

test("allotments that streams have left unused make way for new ones", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const [ino, client] = [await cluster.bed.create(), await cluster.bed.connect()];
  const ask = (count: number, bytes: number) => Promise.all(Array.from({ length: count }, () => client.allot(ino, bytes)));
  await ask(200, 16 << 20);
  await ask(160, lengthBytes);
  await expect(ask(1, lengthBytes)).rejects.toThrow("too many segments");
});

test.each([
  { first: "is asked for last", isWhole: true, taken: [true, true] },
  { first: "fails", isWhole: false, taken: [null, false] },
])("writes that come with their stores keep their order if the first store $first", async ({ isWhole, taken }) => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed } = cluster;
  const [ino, client] = [await bed.create(), await bed.connect()];
  // Two of them do not fit one group. The second one leaves a part of the first.
  const pieceWith = (bytes: number) => ({ ino, offsetBytes: 0, lengthBytes: bytes, views: [randomBytes(bytes)] });
  const [first, second] = [pieceWith(1_500_000), pieceWith(1_200_000)];
  const tokens = [
    await pushOnly(cluster, client, first, (all) => isWhole || all.pop(), first.lengthBytes),
    await pushOnly(cluster, client, second, undefined, second.lengthBytes),
  ];
  const [results, secondAsked] = [[] as (boolean | null)[], Promise.withResolvers<void>()];
  const store = async ({ pieces, joined }: OutgoingSegment) => {
    const at = pieces[0].lengthBytes === first.lengthBytes ? 0 : 1;
    if (at === 0) await secondAsked.promise;
    secondAsked.resolve();
    results[at] = await client.storeAllotted(ino, tokens[at], joined).catch(() => null);
    return results[at] === false ? tokens[at] : results[at];
  };
  client.sender = { groupBytesMin: 1, takes: () => true, send: (segments) => Promise.all(segments.map(store)) };
  for (const [at, { views, ...range }] of [first, second].entries())
    client.submit(at + 1, { type: "write", ...range, source: { kind: "payload" }, ...flags }, views, null);
  client.hurry();
  bed.files.set(ino, Buffer.concat([second.views[0], first.views[0].subarray(second.lengthBytes)]));
  await vi.waitFor(() => expect(client.durableSeq).toBe(2), soon);
  expect([await bed.check(), results]).toEqual([[], taken]);
});

test("a drive of the serving node that fails to store a pushed fragment counts as failed", async () => {
  await using cluster = await ClusterBed.start(3, 600_000);
  const { bed } = cluster;
  const [ino, client, failed] = [await bed.create(), await bed.connect(), vi.fn<() => void>()];
  bed.engine.segments.onDriveFailed = failed;
  for (const code of ["NO_SPACE", "IO"] as const) {
    vi.spyOn(LocalDrive.prototype, "store").mockRejectedValueOnce(new CfsError(code, "the sync failed"));
    await expect(push(cluster, client, pieceOf(ino))).rejects.toMatchObject({ code });
  }
  expect(failed.mock.calls).toMatchObject([[expect.any(Number), { code: "IO" }]]);
});
