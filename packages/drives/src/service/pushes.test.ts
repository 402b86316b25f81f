/**
 * Pushed fragments, from the socket to a real drive: by the event loop, and by drive threads, which
 * need io_uring.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { open, readFile } from "node:fs/promises";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import { HeldFragment } from "@cfs/native";
import { encodePushedName } from "@cfs/session";
import { digestOf, RingIo } from "@cfs/storage";
import type { ShardTerm, StorableFragment } from "@cfs/storage";
import { nativeCodec } from "@cfs/storage/reading";
import { afterEach, describe, expect, test, vi } from "vitest";
import { BlockBed, blockBedCluster as clusterId } from "../testing/block-bed.ts";
import type { BlockBedKind, TestMount } from "../testing/block-bed.ts";
import type { StoreOrder } from "./fragment-inbox.ts";

const probe = await RingIo.open({ poolBytes: 4 << 20 });
await probe.shutDown();
const threadKinds: BlockBedKind[] = probe.kind === "io_uring" ? [2, "epoll"] : [];
if (threadKinds.length === 0) console.log("skipped: drive threads, because this machine refuses io_uring");

const patiently = { timeout: 60_000 };
const content = randomBytes(3 << 20);
let lastSegment = 0;

afterEach(() => void vi.restoreAllMocks());

interface Push {
  readonly order: StoreOrder;
  readonly bytes: Buffer;
}

/** The last data fragment of a segment of 2+1, which has the table. */
function newPush(blockCount = 16): Push {
  const [segment, fragmentBytes] = [++lastSegment, blockCount * 4096];
  const sizes = { fragmentBytes, segmentBytes: 2 * fragmentBytes - 100, tableBytes: 200, tableHash: randomBytes(32) };
  const bytes = Buffer.from(content.subarray(segment, segment + 4096 + fragmentBytes));
  const name = { segment, k: 2, m: 1, index: 1 };
  nativeCodec.sealFragment(bytes, { ...name, ...sizes, clusterId, generation: 1, checksums: new Uint8Array(0) }, name.index);
  return { bytes, order: { ...name, token: `token ${segment}`, rawBytes: 2 * fragmentBytes, seed: randomBytes(16) } };
}

function send(mount: TestMount, { order, bytes }: Push): void {
  mount.connection.send({ head: encodePushedName(order), payload: [bytes] });
}

/** "thread" or "loop" if the fragment is on the drive, with the right digest. Else the error. */
async function store(bed: BlockBed, mount: TestMount, { order, bytes }: Push, by: ShardTerm | number = 1): Promise<string> {
  let who = "";
  const write = (fragment: StorableFragment): ReturnType<BlockBed["drive"]["store"]> => {
    who = fragment instanceof HeldFragment ? "thread" : "loop";
    return bed.drive.store(fragment, by);
  };
  const receipt = await bed.inbox.store(order, write).catch((reason: unknown) => CfsError.from(reason).code);
  if (typeof receipt === "string") return receipt;
  const expected = digestOf(bytes, order, clusterId);
  const buffersOf = ({ tablePart, signature, ...rest }: typeof expected): unknown[] => [Buffer.concat([tablePart, signature]), rest];
  expect(buffersOf(receipt.digest)).toEqual(buffersOf(expected));
  const answer = await mount.read(bed.tickets.issue({ ...receipt.place, driveId: "d", sizeBytes: bytes.length }), 0, bytes.length);
  return typeof answer !== "string" && answer.equals(bytes) ? who : "wrong bytes";
}

function push(bed: BlockBed, mount: TestMount, one = newPush(), by: ShardTerm | number = 1): Promise<string> {
  send(mount, one);
  return store(bed, mount, one, by);
}

/** The requests of a stream are taken in order, so all pushes before this one have arrived. */
async function arrival(mount: TestMount): Promise<void> {
  expect(await mount.read(new Uint8Array(1))).toBe("ACCESS_DENIED");
}

describe.each<BlockBedKind>(["no io_uring", ...threadKinds])("pushes: %s", (kind) => {
  const who = kind === "no io_uring" ? "loop" : "thread";

  test.each([false, true])("order and fragment meet in any sequence (encrypted: %s)", patiently, async (isEncrypted) => {
    await using bed = await BlockBed.open(kind, { isEncrypted, hasInbox: true });
    const [early, late, reader] = [newPush(640), [1, 2, 3, 100].map(newPush), await bed.mount()];
    const beforeItsStream = store(bed, reader, early);
    const mount = await bed.mount();
    for (const one of [early, ...late]) send(mount, one);
    await arrival(mount);
    // A fragment of the node itself lies between them.
    const stored = [beforeItsStream, ...late.map((one) => store(bed, reader, one)), bed.store(content.subarray(0, 8192)).then(() => who)];
    expect(await Promise.all(stored)).toEqual(Array(6).fill(who));
    const container = await readFile(join(bed.directory, "segments/c00000001.cfs"));
    expect(container.includes(early.bytes.subarray(8192, 8256))).toBe(!isEncrypted);
  });

  test("no wrong fragment reaches the drive", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasInbox: true });
    const mount = await bed.mount();
    const changed = (at: number): Push => {
      const one = newPush();
      one.bytes.writeUInt8(one.bytes.readUInt8(at) ^ 1, at);
      return one;
    };
    const ordered = (change: Partial<StoreOrder>, one = newPush()): Push => ({ ...one, order: { ...one.order, ...change } });
    const cut = (endBytes: number, one = newPush()): Push => ({ ...one, bytes: one.bytes.subarray(0, endBytes) });
    const wrong = [changed(24), changed(200), changed(69_000), cut(8192), cut(8193), ordered({ segment: 1e6 }), ordered({ rawBytes: 9 })];
    expect(await Promise.all(wrong.map((one) => push(bed, mount, one)))).toEqual(wrong.map(() => "CORRUPT"));
    expect([bed.drive.stores.begunCount, await push(bed, mount)]).toEqual([0, who]);
  });

  test("the event loop verifies a large fragment only if a thread has found it wrong", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasInbox: true });
    const [mount, good, wrong, verify] = [await bed.mount(), newPush(100), newPush(100), vi.spyOn(nativeCodec, "verifyBlocks")];
    send(mount, good);
    await bed.inbox.store(good.order, (fragment) => bed.drive.store(fragment, 1));
    expect(verify).not.toHaveBeenCalled();
    wrong.bytes.fill(1, 400_000);
    expect([await push(bed, mount, wrong), verify.mock.calls.length]).toEqual(["CORRUPT", 1]);
  });

  test("a fence that rises after the order keeps the fragment out", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasInbox: true });
    const [mount, late, old] = [await bed.mount(), newPush(), { shard: 0, node: 1, term: 1 }];
    const storing = store(bed, mount, late, old);
    bed.containers.fences.follow({ epoch: 2, owners: [2] });
    send(mount, late);
    expect([await storing, bed.drive.unusedBytes]).toEqual(["STALE_HANDLE", 0]);
    expect(await push(bed, mount, newPush(), { shard: 0, node: 2, term: 2 })).toBe(who);
  });

  test("a full drive costs no memory, and mounts push more than the budget", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasInbox: true, transferBytes: 2 << 20 });
    const [reader, ...mounts] = [await bed.mount(), await bed.mount(), await bed.mount()];
    const run = async (mount: TestMount): Promise<string[]> => {
      const pushes = Array.from({ length: 12 }, () => newPush(250));
      for (const one of pushes) send(mount, one);
      return Promise.all(pushes.map((one) => store(bed, reader, one)));
    };
    const full = vi.spyOn(bed.io, "allocate").mockRejectedValue(new CfsError("NO_SPACE", "the drive is full"));
    expect(new Set((await Promise.all(mounts.map(run))).flat())).toEqual(new Set(["NO_SPACE"]));
    full.mockRestore();
    expect(new Set((await Promise.all(mounts.map(run))).flat())).toEqual(new Set([who]));
  });
});

describe.each(threadKinds)("writes of drive threads: %s", (kind) => {
  /** The next write of a thread goes to this descriptor. Resolves when it has begun. */
  function divert(fd: number): Promise<void> {
    const [write, begun] = [HeldFragment.write.bind(HeldFragment), Promise.withResolvers<void>()];
    vi.spyOn(HeldFragment, "write").mockImplementationOnce((fragments) => {
      begun.resolve();
      return write(fragments, fd, 0);
    });
    return begun.promise;
  }

  test("a fragment without an order is forgotten, and its stream goes on", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasInbox: true, transferBytes: 1 << 20 });
    const mount = await bed.mount();
    // The second one has to wait for the memory of the first.
    for (const one of [newPush(200), newPush(200)]) send(mount, one);
    await arrival(mount);
    expect(await push(bed, mount)).toBe("thread");
  });

  test("a write that fails gives the error of its drive", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasInbox: true });
    await using full = await open("/dev/full", "w");
    const mount = await bed.mount();
    const [failure] = await Promise.all([push(bed, mount), divert(full.fd)]);
    expect([failure, await push(bed, mount)]).toEqual(["NO_SPACE", "thread"]);
  });

  test.each(["answers", "is given up"])("a new term waits for a write that hangs, until its drive %s", patiently, async (end) => {
    await using bed = await BlockBed.open(kind, { hasInbox: true, transferBytes: 1 << 20 });
    execFileSync("mkfifo", [join(bed.directory, "hanging")], patiently);
    await using hanging = await open(join(bed.directory, "hanging"), "r+");
    const [mount, large] = [await bed.mount(), newPush(300)];
    const [begun, storing] = [divert(hanging.fd), bed.inbox.store(large.order, (fragment) => bed.drive.store(fragment, 1))];
    send(mount, large);
    await begun;
    let isBegun = false;
    const term = bed.drive.beginTerm(2).then(() => (isBegun = true));
    await arrival(mount);
    expect(isBegun).toBe(false);
    if (end === "is given up") {
      bed.io.abandon(bed.directory, new CfsError("TIMED_OUT", "the drive hangs"));
      await Promise.all([storing, term].map((one) => expect(one).rejects.toMatchObject({ code: "TIMED_OUT" })));
      bed.io.restore(bed.directory);
      await bed.drive.beginTerm(2);
      // The write still has its memory, which was the whole budget.
      expect(await push(bed, mount, newPush(), 2)).toBe("thread");
    }
    const written = Buffer.alloc(large.bytes.length);
    for (let at = 0; at < written.length;) at += (await hanging.read(written, at, written.length - at)).bytesRead;
    expect(written.equals(large.bytes)).toBe(true);
    if (end === "answers") await Promise.all([storing, term]);
  });
});

describe.each<BlockBedKind>(["no io_uring", ...threadKinds])("on a raw device: %s", (kind) => {
  const who = kind === "no io_uring" ? "loop" : "thread";

  test.each([false, true])("fragments cross the ends of areas (encrypted: %s)", patiently, async (isEncrypted) => {
    await using bed = await BlockBed.open(kind, { isEncrypted, hasInbox: true, hasDevice: true });
    const [mount, pushes] = [await bed.mount(), [640, 1, 200, 3, 300].map(newPush)];
    expect(await Promise.all(pushes.map((one) => push(bed, mount, one)))).toEqual(Array(5).fill(who));
    expect(bed.loopCount).toBe(who === "loop" ? 5 : 0);
    expect((await readFile(join(bed.directory, "device"))).includes(pushes[0]!.bytes.subarray(8192, 8256))).toBe(!isEncrypted);
  });

  test("an old ticket never shows the next owner of its place", patiently, async () => {
    await using bed = await BlockBed.open(kind, { hasDevice: true });
    const [mount, seen] = [await bed.mount(), new Set<string>()];
    // The device has 16 MiB, so each place changes its owner several times.
    for (let round = 1; round <= 40; round++) {
      const { place, ticket } = await bed.store(Buffer.alloc(2 << 20, round));
      const reads = Array.from({ length: 8 }, () => mount.read(ticket, 0, 2 << 20));
      await reads[0];
      await bed.drive.free(place, 2 << 20, 1);
      const next = await bed.store(Buffer.alloc(2 << 20, 255));
      for (const answer of await Promise.all([...reads, mount.read(ticket, 0, 2 << 20)]))
        for (let at = 0; at < answer.length; at += 4096) seen.add(answer[at] === round ? "own" : String(answer[at]));
      await bed.drive.free(next.place, 2 << 20, 1);
    }
    expect([...seen].toSorted()).toEqual(["0", "own"]);
  });
});
