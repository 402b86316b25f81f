/**
 * What a node gives to a mount for a ticket, and what it does not: in memory, on the event loop,
 * and with drive threads. The threads need io_uring.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readlinkSync } from "node:fs";
import { mkdir, open, rename, rm, symlink, writeFile } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { withTrace } from "@cfs/core";
import { encodePushedName } from "@cfs/session";
import { RingIo } from "@cfs/storage";
import { describe, expect, test, vi } from "vitest";
import { BlockBed } from "../testing/block-bed.ts";
import type { BlockBedKind, TestMount } from "../testing/block-bed.ts";
import { Tickets } from "./tickets.ts";
import type { TicketPlace } from "./tickets.ts";

const probe = await RingIo.open({ poolBytes: 4 << 20 });
await probe.shutDown();
const threadCounts = probe.kind === "io_uring" ? [1, 2, 8] : [];
if (threadCounts.length === 0) console.log("skipped: drive threads, because this machine refuses io_uring");

const threadKinds: BlockBedKind[] = threadCounts.length === 0 ? [] : [...threadCounts, "epoll", "zeroCopy"];
const content = randomBytes(2 << 20);
const patiently = { timeout: 60_000 };

function ticketOf(place: TicketPlace, secret: string | null, ageSec = 0): Uint8Array {
  const clock = { wallTime: () => ({ sec: Math.floor(Date.now() / 1000) - ageSec, nsec: 0 }) };
  return new Tickets({ clock, secret: () => secret }).issue(place);
}

/** "right", or what the node has answered instead. */
async function outcome(mount: TestMount, ticket: Uint8Array, offsetBytes = 0, lengthBytes = 4096): Promise<string> {
  const answer = await mount.read(ticket, offsetBytes, lengthBytes);
  if (typeof answer === "string") return answer;
  return answer.equals(content.subarray(offsetBytes, offsetBytes + lengthBytes)) ? "right" : "wrong bytes";
}

function pathOf(bed: BlockBed, container: number): string {
  return join(bed.directory, "segments", `c${String(container).padStart(8, "0")}.cfs`);
}

/** Reads of the threads wait until it is written. The event loop keeps a file that it has open. */
async function pipeInstead(bed: BlockBed, container: number): Promise<FileHandle> {
  await rm(pathOf(bed, container), { force: true });
  execFileSync("mkfifo", [pathOf(bed, container)], patiently);
  return open(pathOf(bed, container), "r+");
}

/** The descriptors of this process for this path, and for all paths that begin with it. */
function openCount(path: string): number {
  return readdirSync("/proc/self/fd").filter((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`).startsWith(path);
    } catch {
      return false;
    }
  }).length;
}

describe.each<BlockBedKind>(["memory", "no io_uring", ...threadKinds])("block service: %s", (kind) => {
  const hasThreads = threadKinds.includes(kind);

  test("a ticket opens its own fragment, and nothing else does", patiently, async () => {
    await using bed = await BlockBed.open(kind);
    await bed.store(randomBytes(4096));
    const { place } = await bed.store(content.subarray(0, 8192));
    await bed.store(randomBytes(8192));
    const [mount, good] = [await bed.mount(), ticketOf(place, bed.secret, 3600)];
    expect([await outcome(mount, good), await outcome(mount, good, 4096), await outcome(mount, good, 0, 8192)]).toEqual(
      Array(3).fill("right"),
    );
    expect(bed.loopCount).toBe(hasThreads ? 0 : 3);
    const counts = [1, 2].map(() => bed.containers.takeThreadReads("d").reduce((quick, slow) => quick + slow));
    expect(counts).toEqual([hasThreads ? 3 : 0, 0]);
    expect(bed.threads.description).toContain(hasThreads ? `by ${typeof kind === "number" ? kind : 2} drive thread` : "on the event loop");
    expect(bed.threads.slowIo).toMatch(hasThreads ? /^$/ : kind === "memory" ? /^no / : /^no io_uring/);
    await expect.poll(() => bed.meteredBytes, patiently).toBe(16_384);

    const ranges = [[4096, 8192], [8192, 4096], [1, 4096], [0, 512], [0, 0]]; // prettier-ignore
    const changed = [...good.keys()].flatMap((at) => [good.with(at, (good[at] ?? 0) ^ 1), good.subarray(0, at)]);
    const others = [ticketOf(place, "other"), ticketOf(place, null), ticketOf(place, bed.secret, 7202)];
    const refusals = [
      ...ranges.map((range) => outcome(mount, good, ...range)),
      ...[...changed, ...others].map((bad) => outcome(mount, bad)),
    ];
    expect(new Set(await Promise.all(refusals))).toEqual(new Set(["ACCESS_DENIED"]));

    const beforeCount = bed.loopCount;
    expect(await mount.read(good, 0, 4096, (head) => withTrace(head, randomBytes(24)))).toEqual(content.subarray(0, 4096));
    expect(bed.loopCount).toBe(beforeCount + 1);

    bed.secret = "second";
    bed.threads.renewKey();
    expect([await outcome(mount, good), await outcome(mount, ticketOf(place, "second"))]).toEqual(["ACCESS_DENIED", "right"]);
    mount.connection.send({ head: Buffer.from([0xff]), payload: [] });
    await mount.closed;
  });

  test("a container that is cut, removed or out of service gives errors", patiently, async () => {
    await using bed = await BlockBed.open(kind);
    const [{ place, ticket }, mount] = [await bed.store(content.subarray(0, 8192)), await bed.mount()];
    const drive = bed.containers.get("d");
    expect(await outcome(mount, ticket, 0, 8192)).toBe("right");
    await drive?.beginTerm(2);
    await drive?.trim(place.container, 4096, 2);
    expect([await outcome(mount, ticket, 0, 8192), await outcome(mount, ticket)]).toEqual(["CORRUPT", "right"]);
    await bed.containers.release("d");
    expect(await outcome(mount, ticket)).toBe("NO_DEVICE");
    const again = await bed.containers.open("d", bed.directory);
    const beforeCount = bed.loopCount;
    expect([await outcome(mount, ticket), await outcome(mount, ticket)]).toEqual(["right", "right"]);
    expect(bed.loopCount - beforeCount).toBe(hasThreads ? 1 : 2);
    await again.trim(place.container, 0, 2);
    expect(await outcome(mount, ticket)).toBe("NOT_FOUND");
  });

  test("reads, refusals and pushes of many mounts stay whole, also after a pause", patiently, async () => {
    await using bed = await BlockBed.open(kind);
    const { ticket } = await bed.store(content);
    const mounts = await Promise.all(Array.from({ length: kind === 8 ? 9 : 4 }, () => bed.mount()));
    for (const mount of mounts) expect(await outcome(mount, ticket)).toBe("right");
    const beforeCount = bed.loopCount;
    const run = async (mount: TestMount, number: number): Promise<void> => {
      const answers: Promise<string>[] = [];
      // The first mount asks for more than its window and its budget hold, and does not read yet.
      if (number === 0) mount.connection.pause();
      for (let step = 0; step < 24; step++) {
        const lengthBytes = 4096 * (number === 0 ? 200 + step : 1 + ((step * 37) % 90));
        answers.push(outcome(mount, ticket, step * 4096, lengthBytes), outcome(mount, ticket, 1));
        const payload = [content.subarray(step, step + lengthBytes)];
        const name = { token: `${lengthBytes} of ${number}`, index: step };
        bed.listPush(name);
        mount.connection.send({ head: encodePushedName(name), payload });
        await mount.connection.drained();
      }
      mount.connection.resume();
      expect(await Promise.all(answers)).toEqual(answers.map((_, at) => (at % 2 === 0 ? "right" : "ACCESS_DENIED")));
    };
    await Promise.all(mounts.map(run));
    expect(bed.loopCount - beforeCount).toBe(mounts.length * (hasThreads ? 24 : 48));
    await expect.poll(() => bed.pushed.length, patiently).toBe(mounts.length * 24);
    expect(bed.pushed.every(({ name, bytes }) => bytes.equals(content.subarray(name.index, name.index + parseInt(name.token))))).toBe(true);
  });

  test.skipIf(kind === "memory")("a stream ends cleanly inside large replies, and a revocation cuts it", patiently, async () => {
    await using bed = await BlockBed.open(kind);
    const [{ ticket }, closing, revoked] = [await bed.store(content), await bed.mount(), await bed.mount()];
    expect([await outcome(closing, ticket), await outcome(revoked, ticket)]).toEqual(["right", "right"]);
    closing.connection.pause();
    const { mock: sent } = vi.spyOn(bed.accepted[0] ?? expect.unreachable(), "send");
    // Threads end their reads in any order, so the first four replies can be of any requests.
    const replies: string[] = [];
    for (let count = 0; count < 12; count++) outcome(closing, ticket, 0, content.length).then((one) => replies.push(one), expect.fail);
    // The window of 8 MiB ends inside the fourth reply.
    await expect.poll(() => bed.meteredBytes, patiently).toBeGreaterThan(3 * content.length);
    // The event loop begins that one later, when it has read its bytes.
    await expect.poll(() => kind !== "no io_uring" || sent.calls.length >= 4, patiently).toBe(true);
    const closed = bed.accepted[0]?.close();
    closing.connection.resume();
    expect([await closing.closed, await closed]).toEqual([null, undefined]);
    await expect.poll(() => replies.slice(0, 4)).toEqual(["right", "right", "right", "right"]);
    bed.revoke();
    expect(await Promise.race([outcome(revoked, ticket), revoked.closed])).toMatchObject({ code: "UNREACHABLE" });
  });
});

describe.each(threadCounts.slice(0, 2))("%i drive threads", (threadCount) => {
  test("the event loop repeats a read that has failed", patiently, async () => {
    await using bed = await BlockBed.open(threadCount);
    const [{ place, ticket }, mount] = [await bed.store(content), await bed.mount()];
    await rm(pathOf(bed, place.container));
    await mkdir(pathOf(bed, place.container));
    expect([await outcome(mount, ticket), bed.loopCount]).toEqual(["right", 1]);
  });

  test("they open any number of containers without the event loop, and keep none open", patiently, async () => {
    await using bed = await BlockBed.open(threadCount, { filesMax: 8 });
    const [mount, numbers] = [await bed.mount(), Array.from({ length: 300 }, (_, at) => 99_999_900 + at)];
    for (const [at, number] of numbers.entries()) await writeFile(pathOf(bed, number), content.subarray(at, at + 4096));
    const read = (container: number): Promise<Buffer | string> =>
      mount.read(bed.tickets.issue({ driveId: "d", container, offsetBytes: 0, sizeBytes: 4096 }));
    const opens = vi.spyOn(bed.io, "open");
    const answers = await Promise.all(numbers.map(read));
    expect(answers.every((bytes, at) => content.subarray(at, at + 4096).equals(Buffer.from(bytes)))).toBe(true);
    expect([bed.loopCount, opens.mock.calls.length]).toEqual([0, 0]);
    await expect.poll(() => openCount(join(bed.directory, "segments/c")), patiently).toBe(0);
    await symlink(pathOf(bed, 99_999_900), pathOf(bed, 7));
    await rm(pathOf(bed, 99_999_901));
    expect([typeof (await read(7)), await read(99_999_901)]).toEqual(["string", "NOT_FOUND"]);
  });

  test("they have no more files open than their limit", patiently, async () => {
    await using bed = await BlockBed.open(threadCount, { filesMax: 3 * threadCount });
    const [mount, ticket] = [await bed.mount(), bed.tickets.issue({ driveId: "d", container: 9, offsetBytes: 0, sizeBytes: 4096 })];
    await using pipe = await pipeInstead(bed, 9);
    const reads = Array.from({ length: 12 }, () => mount.read(ticket));
    for (let left = reads.length; left > 0; left--) {
      await expect.poll(() => openCount(pathOf(bed, 9)) - 1, patiently).toBe(Math.min(3, left));
      await pipe.write(content.subarray(0, 4096));
      await expect.poll(() => bed.meteredBytes, patiently).toBe(4096 * (reads.length - left + 1));
    }
    expect([new Set((await Promise.all(reads)).map((bytes) => bytes.length)), bed.loopCount]).toEqual([new Set([4096]), 0]);
  });

  test("a ticket never opens the drive that has taken the path of its own", patiently, async () => {
    await using bed = await BlockBed.open(threadCount);
    const [{ place, ticket }, mount] = [await bed.store(content.subarray(0, 4096)), await bed.mount()];
    await rename(join(bed.directory, "segments"), join(bed.directory, "pulled"));
    await mkdir(join(bed.directory, "segments"));
    await writeFile(pathOf(bed, place.container), randomBytes(4096));
    expect([await outcome(mount, ticket), bed.loopCount]).toEqual(["right", 0]);
    await bed.containers.release("d");
    expect(openCount(bed.directory)).toBe(0);
    await bed.containers.open("e", bed.directory);
    expect(await outcome(mount, bed.tickets.issue({ ...place, driveId: "e" }))).toBe("wrong bytes");
    expect(await outcome(mount, ticket)).toBe("NO_DEVICE");
  });

  test("reads that hang are given up when their drive leaves, and its folder waits for them", patiently, async () => {
    await using bed = await BlockBed.open(threadCount);
    const [{ place, ticket }, mount] = [await bed.store(content), await bed.mount()];
    await using hanging = await pipeInstead(bed, place.container);
    const reads = [0, 1].map(() => outcome(mount, ticket, 0, content.length));
    // They fill the budget. The event loop and this test have the other descriptors.
    await expect.poll(() => openCount(pathOf(bed, place.container)), patiently).toBe(4);
    let isBack = false;
    const released = bed.containers.release("d").then(() => (isBack = true));
    expect(await Promise.all(reads)).toEqual(["NO_DEVICE", "NO_DEVICE"]);
    await mkdir(join(bed.directory, "other"));
    await (await bed.containers.open("d", join(bed.directory, "other"))).beginTerm(1);
    const other = await bed.store(content);
    for (const _ of [0, 1]) expect(await outcome(mount, other.ticket, 0, content.length)).toBe("right");
    expect([bed.loopCount, isBack]).toEqual([3, false]);
    await hanging.writeFile(Buffer.alloc(2 * content.length));
    await released;
    expect(openCount(join(bed.directory, "segments"))).toBe(1);
  });
});

test.skipIf(threadCounts.length === 0)("drive threads read no container before the whole drive is encrypted", patiently, async () => {
  await using bed = await BlockBed.open(1, { isEncrypted: true, plainContainer: content });
  const [mount, ticket] = [await bed.mount(), bed.tickets.issue({ driveId: "d", container: 1, offsetBytes: 0, sizeBytes: 8192 })];
  // An interrupted conversion leaves such a copy.
  await writeFile(pathOf(bed, 1), Buffer.alloc(8192));
  expect([await outcome(mount, ticket), await outcome(mount, ticket), bed.loopCount]).toEqual(["right", "right", 2]);
  await bed.convert(1);
  expect([await outcome(mount, ticket), await outcome(mount, ticket, 4096), bed.loopCount]).toEqual(["right", "right", 3]);
});

test.skipIf(threadCounts.length === 0)("drive threads decrypt what they read from an encrypted drive", patiently, async () => {
  await using bed = await BlockBed.open(2, { isEncrypted: true });
  await bed.store(randomBytes(4096));
  const [{ ticket }, mount] = [await bed.store(content), await bed.mount()];
  expect(await outcome(mount, ticket)).toBe("right");
  expect(await Promise.all([outcome(mount, ticket, 8192), outcome(mount, ticket, 4096, 1 << 20)])).toEqual(["right", "right"]);
  expect(bed.loopCount).toBe(0);
});

test.skipIf(threadCounts.length === 0)("the window of a link grows while its reads wait for a drive", patiently, async () => {
  await using bed = await BlockBed.open(1);
  const [quick, mount] = [await bed.store(content), await bed.mount()];
  await using slow = await pipeInstead(bed, 99);
  const ticket = bed.tickets.issue({ ...quick.place, container: 99 });
  // Three slow reads leave a quarter of the first window, and the last read needs more.
  expect(await outcome(mount, quick.ticket)).toBe("right");
  const waiting = [0, 1, 2].map(() => mount.read(ticket, 0, 1 << 20));
  const passing = [0, 1, 2, 3].map(() => outcome(mount, quick.ticket, 0, 1 << 20));
  const large = outcome(mount, quick.ticket, 0, 2 << 20);
  expect(await Promise.all([...passing, large])).toEqual(Array(5).fill("right"));
  await slow.writeFile(Buffer.alloc(3 << 20));
  await Promise.all(waiting);
});
