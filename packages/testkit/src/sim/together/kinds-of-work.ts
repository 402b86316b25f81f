/**
 * The kinds of work in which mounts and shards meet. Each runs in a new directory of a bed, checks
 * all that it reads, and returns the waits of its steps. `count` is the calls of each mount.
 */
import { createHash } from "node:crypto";
import { assert } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";

import { makeTree, walkTree } from "./deep-trees.ts";
import type { SimKernel } from "./sim-kernel.ts";
import type { Counted, WaitBed, Waits } from "./wait-bed.ts";

type Steps<Name extends string> = Promise<Record<Name, Waits>>;

const noise = createHash("shake128", { outputLength: 2 << 20 }).digest();
const smallBytes = 3_901;
const mediumBytes = 20_000;

export function contentOf(number: number, sizeBytes: number): Buffer {
  const begin = (number * 4_099) % (noise.length - sizeBytes);
  return noise.subarray(begin, begin + sizeBytes);
}

function check(found: Buffer, number: number, sizeBytes: number): void {
  assert(found.equals(contentOf(number, sizeBytes)), "a read returns what was written");
}

async function repeat(count: number, work: (at: number) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < count; at++) await work(at);
}

/** Makes a new directory with others in it. The syncs let them spread over the shards. */
function prepare(bed: WaitBed, ...names: readonly string[]): Promise<string> {
  const [first, top] = [bed.kernel(0), `work${bed.cluster.sim.nowUs}`];
  return bed.run(async () => {
    for (const path of [top, ...names.map((name) => `${top}/${name}`)]) {
      await first.mkdir(path);
      await first.syncAll();
    }
    return top;
  });
}

/** Each rank works on the mount that lies `shift` before its own. */
function onAll(bed: WaitBed, shift: number, work: (kernel: SimKernel, rank: number, counted: Counted) => Promise<unknown>): Promise<Waits> {
  return bed.measure((counted) => Promise.all(bed.kernels.map((_, rank) => work(bed.kernel(rank - shift), rank, counted))));
}

/** H1, H2: the mounts write the records of one file in turn, and read those of a neighbour. */
export async function sharedFile(bed: WaitBed, count = 50, recordBytes = 47_008): Steps<"write" | "read"> {
  const path = `${await prepare(bed)}/file`;
  const numberOf = (rank: number, at: number): number => at * bed.kernels.length + rank;
  await bed.run(() => bed.kernel(0).writeFile(path, Buffer.alloc(0)));
  const write = await onAll(bed, 0, (kernel, rank, counted) =>
    kernel.withFile(path, "o", async (file) => {
      const put = (number: number): Promise<void> => file.write(number * recordBytes, contentOf(number, recordBytes));
      // Without the time of a copy, one mount would have finished before the next one asks.
      await repeat(count, (at) => counted(kernel, () => put(numberOf(rank, at))).then(() => kernel.caches.link.pass(1_000)));
      await file.sync();
    }),
  );
  const read = await onAll(bed, 1, (kernel, rank, counted) =>
    kernel.withFile(path, "r", (file) => {
      const get = async (number: number): Promise<void> => check(await file.read(number * recordBytes, recordBytes), number, recordBytes);
      return repeat(count, (at) => counted(kernel, () => get(numberOf(rank, at))));
    }),
  );
  return { write, read };
}

type DirectorySteps = Steps<"create" | "stat" | "read" | "unlink">;

/** H3 to H6: files in one directory. Each step meets a file on another mount. */
export async function sharedDirectory(bed: WaitBed, count = 100, pauseUs = 500, nameOf = (name: string): string => name): DirectorySteps {
  const top = await prepare(bed, "all");
  const step = (shift: number, call: (kernel: SimKernel, path: string, at: number) => Promise<void>): Promise<Waits> =>
    onAll(bed, shift, (kernel, rank, counted) =>
      repeat(count, (at) =>
        counted(kernel, () => call(kernel, `${top}/all/${nameOf(`${rank}-${at}`)}`, at)).then(() => kernel.caches.link.pass(pauseUs)),
      ),
    );
  return {
    create: await step(0, (kernel, path, at) => kernel.writeFile(path, contentOf(at, smallBytes))),
    stat: await step(1, async (kernel, path) => assert(Number((await kernel.stat(path)).size) === smallBytes, "stat has the size")),
    read: await step(2, async (kernel, path, at) => check(await kernel.readFile(path), at, smallBytes)),
    unlink: await step(3, (kernel, path) => kernel.unlink(path)),
  };
}

/** The same with names that no mount can guess. */
export function randomNames(bed: WaitBed, count = 100, pauseUs = 500): DirectorySteps {
  return sharedDirectory(bed, count, pauseUs, (name) => createHash("shake128", { outputLength: 8 }).update(name).digest("hex"));
}

/** H7: one mount writes a file, and another one reads and deletes it. All that is one call. */
export async function handOver(bed: WaitBed, count = 50, pauseUs = 0): Steps<"handOver"> {
  const [top, writer, reader] = [await prepare(bed, "inbox"), bed.kernel(0), bed.kernel(1)];
  const pass = async (counted: Counted, at: number, path = `${top}/inbox/${at}`): Promise<void> => {
    await counted(writer, () => writer.writeFile(path, contentOf(at, mediumBytes)));
    check(await counted(reader, () => reader.readFile(path), 0), at, mediumBytes);
    await counted(reader, () => reader.unlink(path), 0);
    if (pauseUs > 0) await reader.caches.link.pass(pauseUs);
  };
  return { handOver: await bed.measure((counted) => repeat(count, (at) => pass(counted, at))) };
}

/** One mount makes trees of four directories. Others read and remove them. A file is one call. */
export async function freshTree(bed: WaitBed, count = 400): Steps<"read" | "removeRead" | "remove"> {
  const folders = ["a", "b", "c", "d"];
  const make = async (): Promise<string> => {
    const top = await prepare(bed, ...folders);
    await bed.run(() => repeat(count, (at) => bed.kernel(0).writeFile(`${top}/${folders[at % 4]}/${at}`, contentOf(at, smallBytes))));
    return top;
  };
  const sweep = (kernel: SimKernel, top: string, removes: boolean): Promise<Waits> =>
    bed.measure(async (counted) => {
      for (const folder of await counted(kernel, () => kernel.list(top), 0)) {
        for (const name of await counted(kernel, () => kernel.list(`${top}/${folder}`), 0)) {
          const path = `${top}/${folder}/${name}`;
          await counted(kernel, async () => (removes ? kernel.unlink(path) : check(await kernel.readFile(path), Number(name), smallBytes)));
        }
        if (removes) await counted(kernel, () => kernel.rmdir(`${top}/${folder}`), 0);
      }
    });
  const top = await make();
  const [read, removeRead] = [await sweep(bed.kernel(1), top, false), await sweep(bed.kernel(2), top, true)];
  return { read, removeRead, remove: await sweep(bed.kernel(1), await make(), true) };
}

/** The same with many small directories, as in source code. */
export async function deepTree(bed: WaitBed): Steps<"read" | "removeRead" | "remove"> {
  const top = await prepare(bed);
  await bed.run(() => makeTree(bed.kernel(0), `${top}/first`));
  const read = await walkTree(bed, bed.kernel(1), `${top}/first`, "read");
  const removeRead = await walkTree(bed, bed.kernel(2), `${top}/first`, "remove");
  await bed.run(() => makeTree(bed.kernel(1), `${top}/second`));
  return { read, removeRead, remove: await walkTree(bed, bed.kernel(0), `${top}/second`, "remove") };
}

/**
 * Each mount stores files in directories of its own. A second one reads them in a scattered order,
 * and a third one deletes them so.
 */
export async function ingest(bed: WaitBed, count = 1_200, directoryFiles = 200): Steps<"store" | "read" | "unlink"> {
  const top = await prepare(bed);
  const directoryOf = (rank: number, at: number): string => `${top}/${rank}.${Math.floor(at / directoryFiles)}`;
  const store = await onAll(bed, 0, async (kernel, rank, counted) => {
    for (let at = 0; at < count; at++) {
      if (at % directoryFiles === 0) await counted(kernel, () => kernel.mkdir(directoryOf(rank, at)), 0);
      await counted(kernel, () => kernel.writeFile(`${directoryOf(rank, at)}/${at}`, contentOf(at, mediumBytes)));
      await kernel.caches.link.pass(1_000);
    }
    await kernel.syncAll();
  });
  const sweep = (shift: number, call: (kernel: SimKernel, path: string, at: number) => Promise<void>): Promise<Waits> =>
    onAll(bed, shift, (kernel, rank, counted) =>
      repeat(count, async (step) => {
        const at = (step * 7_919) % count;
        await counted(kernel, () => call(kernel, `${directoryOf(rank, at)}/${at}`, at));
        await kernel.caches.link.pass(500);
      }),
    );
  const read = await sweep(1, async (kernel, path, at) => check(await kernel.readFile(path), at, mediumBytes));
  return { store, read, unlink: await sweep(2, (kernel, path) => kernel.unlink(path)) };
}

/**
 * P1, P2: write aside and rename into one of 16 directories; then link from there. A mount answers
 * before it sends, so the wait for its backlog at the end counts too.
 */
export async function acrossShards(bed: WaitBed, count = 200, mountCount = 1): Steps<"publish" | "link"> {
  const folders = Array.from({ length: 16 }, (_, at) => `${at}`);
  const tops: string[] = [];
  await repeat(mountCount, async () => tops.push(await prepare(bed, "drafts", "links", ...folders)));
  // The first use of a shard costs a commit, once in the life of a mount.
  for (const [rank, top] of tops.entries())
    await bed.run(() => Promise.all(folders.map((folder) => bed.kernel(rank).chmod(`${top}/${folder}`, 0o755))));
  const step = (call: (kernel: SimKernel, top: string, at: number) => Promise<unknown>): Promise<Waits> =>
    onAll(bed, 0, async (kernel, rank, counted) => {
      const top = tops[rank];
      if (top === undefined) return;
      await repeat(count, (at) => counted(kernel, () => call(kernel, top, at)));
      await counted(kernel, () => kernel.syncAll(), 0);
    });
  const publish = await step(async (kernel, top, at) => {
    await kernel.writeFile(`${top}/drafts/${at}`, contentOf(at, mediumBytes));
    await kernel.rename(`${top}/drafts/${at}`, `${top}/${at % 16}/${at}`);
  });
  const link = await step((kernel, top, at) => kernel.link(`${top}/${at % 16}/${at}`, `${top}/links/${at}`));
  check(await bed.run(() => bed.kernel(1).readFile(`${tops[0]}/links/${count - 1}`)), count - 1, mediumBytes);
  return { publish, link };
}

/** W4: one mount writes 4 KiB and waits for fsync. */
export async function syncedWrites(bed: WaitBed, count = 100): Steps<"write"> {
  const [top, kernel] = [await prepare(bed), bed.kernel(0)];
  const file = await bed.run(() => kernel.open(`${top}/file`, "w"));
  const put = (at: number): Promise<void> => file.write(((at * 37) % count) * 4096, contentOf(at, 4096)).then(() => file.sync());
  const write = await bed.measure((counted) => repeat(count, (at) => counted(kernel, () => put(at))));
  await bed.run(() => file.close());
  return { write };
}

/** All mounts write large files into one directory. Returns how many each server has got. */
export async function checkpoint(bed: WaitBed, count = 8, sizeBytes: number = 1 << 20): Promise<number[]> {
  const top = await prepare(bed);
  const { servers } = bed.cluster;
  const leaders: (number | undefined)[] = [];
  await onAll(bed, 0, (kernel, rank) =>
    repeat(count, async (at) => {
      await kernel.writeFile(`${top}/${rank}-${at}`, contentOf(rank * count + at, sizeBytes));
      const ino = await kernel.withFile(`${top}/${rank}-${at}`, "r", async ({ inode }) => Number(inode.nodeid) as InodeNumber);
      leaders.push(servers.engine?.shards.team.owners[shardOf(ino, kernel.mounted.session.placement.shardCount)]);
    }).then(() => kernel.syncAll()),
  );
  return servers.list.map(({ process }) => leaders.filter((leader) => leader === process.id).length);
}
