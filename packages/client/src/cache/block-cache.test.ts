/** The cache between a model of the servers and a store in memory. */
import { hash } from "node:crypto";
import { setImmediate as turn } from "node:timers/promises";
import { namedBlockBytes as mib, silentLogger } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { StoredFile, VfsWait } from "@cfs/vfs";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { BlockCache } from "./block-cache.ts";
import { MemoryStore } from "./memory-store.ts";

const nameOf = (bytes: Uint8Array) => hash("md5", bytes, "buffer").toString("latin1");

class World {
  readonly clock = new ManualClock();
  readonly files = new Map<number, { version: number; bytes: Buffer }>();
  readonly store: MemoryStore;
  readonly cache: BlockCache;
  welcomeCount = 1;
  namesBlocks = true;
  isInLog = false;
  isSecret = false;
  questionCount = 0;
  fetchedBytes = 0;
  borrowedCount = 0;
  travel = (): Promise<unknown> => Promise.resolve();

  constructor(sizeBytes = 2 ** 30) {
    this.store = new MemoryStore(sizeBytes);
    this.cache = new BlockCache(
      { store: this.store, remote: this, clock: this.clock, logger: silentLogger },
      { directory: "/", sizeBytes },
    );
  }

  write(ino: number, sizeBytes: number, version = (this.files.get(ino)?.version ?? 0) + 1, text = `<file ${ino}, ${version}>`) {
    const bytes = Buffer.alloc(sizeBytes, text);
    this.files.set(ino, { version, bytes });
    return bytes;
  }

  #cut(ino: number, offsetBytes: number, lengthBytes: number) {
    return (this.files.get(ino)?.bytes ?? Buffer.alloc(0)).subarray(offsetBytes, offsetBytes + lengthBytes);
  }

  async fetchBlockNames(_cut: number, ino: number, first: number, length: number) {
    this.questionCount++;
    await this.travel();
    const names = Array.from({ length }, (_, at) => (this.isInLog ? null : nameOf(this.#cut(ino, (first + at) * mib, mib))));
    await this.travel();
    return { names, isSecret: this.isSecret };
  }

  file(ino: number): StoredFile {
    const { version = 0, bytes } = this.files.get(ino) ?? {};
    const all = () => Promise.resolve([...this.files.keys()].map((other) => this.file(other)));
    return {
      cut: 0,
      ino: ino as InodeNumber,
      version,
      sizeBytes: bytes?.length ?? 0,
      directory: 1 as InodeNumber,
      isCurrent: () => this.files.get(ino)?.version === version,
      fetch: async (offsetBytes, lengthBytes) => {
        await this.travel();
        const part = Buffer.from(this.#cut(ino, offsetBytes, lengthBytes));
        this.fetchedBytes += part.length;
        this.borrowedCount++;
        const release = () => {
          this.borrowedCount--;
          part.fill(0);
        };
        return { lengthBytes: part.length, parts: [part], release };
      },
      async *neighbours() {
        yield await all();
      },
    };
  }

  async read(ino: number, offsetBytes: number, lengthBytes: number, wait?: VfsWait) {
    const result = await this.cache.read(this.file(ino), offsetBytes, lengthBytes, wait);
    await turn();
    const text = Buffer.concat(result.parts).toString();
    result.release();
    return text;
  }
}

test("readers at the same time share one question and one fetch, and later ones need none", async () => {
  const world = new World();
  const bytes = world.write(2, 2 * mib + 5);
  const offsets = [0, 70_000, mib - 100_000, 2 * mib - 199_995];
  for (let round = 0; round < 2; round++) {
    const texts = await Promise.all(offsets.map((offset) => world.read(2, offset, 200_000)));
    expect(texts).toEqual(offsets.map((offset) => bytes.toString("utf8", offset, offset + 200_000)));
    expect(world).toMatchObject({ questionCount: 1, fetchedBytes: bytes.length, borrowedCount: 0 });
  }
  expect(world.cache.status).toMatchObject({ hitBytes: 800_000, missBytes: 800_000, fetchedBytes: bytes.length });
});

test("in any order of writes and answers, a read has one recent content, and a name its own bytes", async () => {
  await fc.assert(
    fc.asyncProperty(fc.scheduler(), fc.array(fc.boolean(), { minLength: 4, maxLength: 9 }), async (scheduler, steps) => {
      const world = new World();
      const write = () => world.write(2, mib + 20).toString("utf8", mib - 70_000);
      const history = [write()];
      world.travel = () => scheduler.schedule(Promise.resolve());
      const step = async (isWrite: boolean) => {
        await world.travel();
        if (isWrite) history.push(write());
        const since = history.length - 1;
        const text = await world.read(2, mib - 70_000, 70_020);
        expect(history.indexOf(text)).toBeGreaterThanOrEqual(since);
      };
      await scheduler.waitFor(Promise.all(steps.map(step)));
      expect([...world.store.blocks.values()].map(nameOf)).toEqual([...world.store.blocks.keys()]);
      expect(world.borrowedCount).toBe(0);
    }),
    { numRuns: 60 },
  );
});

test("a restore between name and bytes stores nothing, and names from before it are void", async () => {
  const world = new World();
  const restore = (text: string) => {
    world.welcomeCount++;
    world.write(2, 3, 1, text);
  };
  restore("old");
  let legCount = 0;
  world.travel = () => Promise.resolve(++legCount === 3 && restore("new"));
  expect(await world.read(2, 0, 3)).toBe("new");
  expect(world.store.blocks.size).toBe(0);
  await world.read(2, 0, 3);
  restore("end");
  expect(await world.read(2, 0, 3)).toBe("end");
});

test("a small read fetches its whole block only at the second miss, and never for a full store", async () => {
  const world = new World(4 * mib);
  world.write(2, 5 * mib);
  const fetched = async (offset: number, length: number) => {
    world.fetchedBytes = 0;
    await world.read(2, offset, length);
    return world.fetchedBytes;
  };
  expect([await fetched(0, 4096), await fetched(8192, 4096), await fetched(4096, 4096)]).toEqual([4096, mib, 0]);
  await fetched(mib, 3 * mib);
  expect(await fetched(4 * mib, 100_000)).toBe(100_000);
});

test("data in the log costs one question in two seconds, and old servers none", async () => {
  const world = new World();
  world.isInLog = true;
  for (let round = 0; round < 5; round++) expect(world.write(2, 50).toString()).toBe(await world.read(2, 0, 50));
  expect(world.questionCount).toBe(1);
  world.isInLog = false;
  world.clock.advance(2_000);
  world.namesBlocks = false;
  await world.read(2, 0, 50);
  expect([world.questionCount, world.cache.status.trouble]).toEqual([1, expect.stringContaining("upgrade")]);
  world.namesBlocks = true;
  await world.read(2, 0, 50);
  expect(world.store.blocks.size).toBe(1);
});

test("small files come by the directory, in proportion to the misses, and each once", async () => {
  const world = new World();
  for (let ino = 2; ino < 402; ino++) world.write(ino, 100);
  for (let ino = 401; ino > 393; ino--) await world.read(ino, 0, 100);
  expect(world.store.blocks.size).toBe(8 + 8 * 16);
  for (let ino = 393; ino > 1; ino--) await world.read(ino, 0, 100);
  expect([world.cache.status.missCount, world.fetchedBytes, world.questionCount]).toEqual([32, 40_000, 400]);
});

test("an interrupted reader leaves, and its block still comes", async () => {
  const world = new World();
  const gate = Promise.withResolvers<void>();
  const wait: VfsWait = { isInterrupted: false, onInterrupt: null };
  world.write(2, 100);
  world.travel = () => gate.promise;
  const reading = world.read(2, 0, 100, wait);
  wait.onInterrupt?.();
  await expect(reading).rejects.toMatchObject({ code: "INTERRUPTED" });
  gate.resolve();
  await turn();
  expect([world.store.blocks.size, world.borrowedCount]).toEqual([1, 0]);
});

test("a disk that takes nothing holds at most 64 MiB, and no reader", async () => {
  const world = new World();
  world.store.put = () => Promise.withResolvers<boolean>().promise;
  for (let ino = 2; ino < 72; ino++) {
    world.files.clear();
    world.write(ino, mib);
    await world.read(ino, 0, 70_000);
  }
  expect(world.borrowedCount).toBe(64);
});

test("warming pins what a reader is fetching, and says what does not fit or has no name", async () => {
  const world = new World(3 * mib);
  const warm = (ino: number) => world.cache.warm(world.file(ino), { pin: "p", signal: new AbortController().signal, onBytes() {} });
  world.travel = () => turn();
  for (const ino of [2, 3, 4]) world.write(ino, 2 * mib);
  expect((await Promise.all([world.read(2, 0, mib), warm(2)]))[1]).toBe("cached");
  expect(world.cache.status).toMatchObject({ pinnedBytes: 2 * mib, fetchedBytes: 2 * mib });
  expect(await warm(3)).toBe("full");
  world.isInLog = true;
  expect(await warm(4)).toBe("unsettled");
});

test("a file of more than one window is stored whole, and each block keeps its own name", async () => {
  const world = new World();
  const bytes = world.write(2, 66 * mib);
  for (let index = 0; index < 66; index++) bytes.writeUInt8(index, index * mib);
  for (let index = 0; index < 66; index++) await world.read(2, index * mib, 70_000);
  expect([await world.read(2, 0, 1), await world.read(2, 65 * mib, 1)]).toEqual(["\0", "A"]);
  expect([world.store.blocks.size, world.questionCount]).toEqual([66, 2]);
});

test("a name from before a restore is void, also if it comes after the new one", async () => {
  const world = new World();
  const gate = Promise.withResolvers<void>();
  world.write(2, 3, 1, "old");
  let legCount = 0;
  world.travel = () => (++legCount === 2 ? gate.promise : Promise.resolve());
  const late = world.read(2, 0, 3);
  await turn();
  world.welcomeCount++;
  world.write(2, 3, 1, "new");
  await world.read(2, 0, 3);
  gate.resolve();
  expect([await late, await world.read(2, 0, 3)]).toEqual(["new", "new"]);
  expect([...world.store.blocks.keys()]).toEqual([nameOf(Buffer.from("new"))]);
});

test("a fill that fails leaves each reader to its own range", async () => {
  const world = new World();
  world.write(2, 6, 1, "abcdef");
  let legCount = 0;
  world.travel = () => (++legCount === 3 ? Promise.reject(new Error("the end of the block is lost")) : Promise.resolve());
  expect([await world.read(2, 0, 3), world.store.blocks.size]).toEqual(["abc", 0]);
});

test("all blocks are secret once a server has said so", async () => {
  const world = new World();
  const put = vi.spyOn(world.store, "put");
  for (const ino of [2, 3]) {
    world.isSecret = ino === 2;
    world.write(ino, 100);
    await world.read(ino, 0, 100);
  }
  expect(put.mock.calls.map(([block]) => block.isSecret)).toEqual([true, true]);
});

test("a file that is mostly holes is not laid out in one piece", async () => {
  const world = new World();
  const openWhole = vi.spyOn(world.store, "openWhole");
  world.write(2, 8 * mib).fill(0, mib);
  world.write(3, 5 * mib).fill(0, 3 * mib);
  for (const ino of [2, 3]) await world.cache.wholes.open(world.file(ino));
  expect(openWhole.mock.calls).toMatchObject([[{ sizeBytes: 5 * mib }, expect.anything()]]);
});
