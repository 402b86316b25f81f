/**
 * Cuts the power of a store at random moments, also during its recovery. The log, the packs and the
 * metadata each take a random time. Each file must come back as it was at its last sync, or later.
 */
import { setImmediate } from "node:timers/promises";
import { assert, silentLogger as logger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryKv } from "@cfs/namespace";
import type { KvWrite, OrderedKv } from "@cfs/namespace";
import { MemoryStore } from "@cfs/object-store";
import { MemoryIo, seededRandom } from "@cfs/storage";
import { CachedVfs } from "@cfs/vfs";
import { expect, test } from "vitest";
import { BufferPool } from "../rpc/buffer-pool.ts";
import { superuser } from "../shares/file-tree.ts";
import { VfsTree } from "../shares/vfs-tree.ts";
import { ClusterFiles } from "./cluster-files.ts";
import { ClusterKv } from "./cluster-kv.ts";
import { frameBytesMax } from "./intent-log.ts";
import { PackReader } from "./pack-reader.ts";
import { foldersIn, packsIn } from "./pack-store.ts";
import type { PackStore } from "./pack-store.ts";
import { StoreRemote } from "./store-remote.ts";
import { StoredNamespace } from "./stored-namespace.ts";

const node = { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null } as const;
const pool = new BufferPool();

class Machine {
  readonly below: (count: number) => number;
  readonly #isInMemory: boolean;
  readonly #io: MemoryIo;
  readonly #objects = new MemoryStore();
  readonly #durable: KvWrite[] = [];
  #requests: (() => void)[] = [];

  constructor(seed: number, isInMemory = false) {
    this.#isInMemory = isInMemory;
    const random = seededRandom(seed);
    this.below = (count) => Buffer.from(random.bytes(new Uint8Array(4))).readUInt32LE() % count;
    this.#io = new MemoryIo({ random, schedule: (settle) => this.#requests.push(settle) });
  }

  async #wait(): Promise<void> {
    do await new Promise<void>((resolve) => this.#requests.push(resolve));
    while (this.below(3) > 0);
  }

  #metadata(): OrderedKv {
    const [kv, written] = [new MemoryKv(), [...this.#durable]];
    for (const write of written) kv.write([write]);
    return {
      get: (key) => kv.get(key),
      scan: (range) => kv.scan(range),
      close: () => kv.close(),
      write(batch) {
        kv.write(batch);
        written.push(...batch);
      },
      flush: async () => {
        const { length } = written;
        await this.#wait();
        this.#durable.push(...written.slice(this.#durable.length, length));
      },
    };
  }

  async #open(clock: ManualClock, onFailure: (reason: unknown) => void): Promise<CachedVfs> {
    const packs = packsIn(this.#objects, 0);
    const store: PackStore = {
      ...packs,
      put: (...args) => this.#wait().then(() => packs.put(...args)),
      read: (...args) => (this.below(8) > 0 ? packs.read(...args) : this.#wait().then(() => packs.read(...args))),
    };
    const logPlace = { io: this.#io, path: "/log", sizeBytes: frameBytesMax };
    const namespace = await StoredNamespace.open({
      kv: this.#metadata(),
      folders: foldersIn(this.#objects),
      store,
      clock,
      logger,
      logPlace,
      temporaryName: null,
    });
    assert(namespace.log !== null, "the store has its log");
    const reader = new PackReader({ state: namespace.state, packs: namespace.packs, pool, gapBytesMax: 20_000 });
    const remote = new StoreRemote({
      namespace,
      reader,
      clock,
      logger,
      onFailure,
      mayLogData: true,
      isInMemory: this.#isInMemory,
      freeBytes: () => 2 ** 40,
    });
    return new CachedVfs({ remote, reader: remote.reader, clock, logger });
  }

  /** Ends so many requests in a random order, and then cuts the power. */
  async run(requestCount: number, work: (tree: VfsTree, vfs: CachedVfs) => Promise<unknown>): Promise<void> {
    const [clock, failures] = [new ManualClock(), [] as unknown[]];
    const fail = (reason: unknown): void => void failures.push(reason);
    this.#open(clock, fail)
      .then((vfs) => work(new VfsTree(vfs), vfs))
      .catch(fail);
    for (let left = requestCount; left > 0; left--) {
      this.#requests.splice(this.below(this.#requests.length || 1), 1)[0]?.();
      clock.advance(10);
      await setImmediate();
    }
    for (let turn = 0; turn < 4; turn++) await setImmediate();
    this.#io.crash();
    this.#requests = [];
    if (failures.length > 0) throw failures[0];
  }
}

/** `versions` holds the last synced content and all later ones. It is empty for a new file. */
async function useFile({ below }: Machine, tree: VfsTree, name: Name, versions: Buffer[]): Promise<never> {
  const { id } = await (async () => tree.lookup(tree.root, name, superuser))().catch((reason: unknown) =>
    versions.length > 0 ? Promise.reject(reason) : tree.make(tree.root, name, node, superuser),
  );
  await tree.sync(id);
  let content = Buffer.concat((await tree.read(id, 0, 1 << 20)).parts);
  expect(versions.length === 0 || versions.some((version) => version.equals(content)), `${name} is intact`).toBe(true);
  for (versions.splice(0, Infinity, content); ;) {
    const [offsetBytes, data] = [
      below(below(3) === 0 ? 3000 : 90_000),
      Buffer.alloc(1 + below(below(4) === 0 ? 70_000 : 2000), `${below(1e7)}`),
    ];
    const isCut = below(6) === 0;
    content = Buffer.concat([content], isCut ? offsetBytes : Math.max(content.length, offsetBytes + data.length));
    data.copy(content, offsetBytes);
    versions.push(content);
    await (isCut ? tree.change(id, { sizeBytes: offsetBytes }, superuser) : tree.write(id, offsetBytes, data, superuser));
    if (below(6) === 0) {
      const [begin, lengthBytes] = [below(90_000), below(40_000)];
      const read = await tree.read(id, begin, lengthBytes);
      expect(Buffer.concat(read.parts).equals(content.subarray(begin, begin + lengthBytes))).toBe(true);
      read.release();
    }
    if (below(5) === 0) continue;
    await tree.sync(id);
    versions.splice(0, Infinity, content);
  }
}

test("a sync that began with a write does not stand for a later change", async () => {
  let isDone = false;
  await new Machine(1).run(300, async (tree, vfs) => {
    const { id } = await tree.make(tree.root, "file" as Name, node, superuser);
    for (let round = 0; round < 5; round++) {
      await tree.write(id, 0, Buffer.from("a"), superuser);
      await vfs.whenDurable();
      if (round === 4) await tree.change(id, { mode: 0 }, superuser);
      await tree.sync(id);
    }
    isDone = vfs.holdings.undurableBytes === 0;
  });
  expect(isDone).toBe(true);
});

test("a sync in memory waits for no checkpoint, unless a whole pack does", async () => {
  const waits: boolean[] = [];
  await new Machine(1, true).run(300, async (tree) => {
    const { id } = await tree.make(tree.root, "file" as Name, node, superuser);
    for (const count of [1, 17]) {
      for (let index = 0; index < count; index++) await tree.write(id, index << 20, Buffer.alloc(1 << 20), superuser);
      const syncing = Promise.resolve(tree.sync(id)).then(() => false);
      waits.push(await Promise.race([syncing, setImmediate(true)]));
    }
  });
  expect(waits).toEqual([false, true]);
});

const seeds = Array.from({ length: process.env["CFS_LONG"] === "1" ? 200 : 4 }, (_, index) => index + 1);

test.each(seeds)("power cuts lose nothing that was synced, seed %i", async (seed) => {
  const machine = new Machine(seed);
  const files: Buffer[][] = [];
  for (let round = 0; round < 24; round++) {
    if (round % 6 === 0) files.push([]);
    await machine.run(machine.below(round % 3 === 0 ? 30 : 250), (tree) =>
      Promise.all(files.map((versions, index) => useFile(machine, tree, `file${index}` as Name, versions))),
    );
  }
  expect(files[0]?.length).toBeGreaterThan(0);
});

test.each(seeds.slice(0, seeds.length / 2))("metadata in a file keeps whole batches, and frees obsolete ones, seed %i", async (seed) => {
  const machine = new Machine(seed);
  const keys = ["a", "b", "c"];
  let [synced, allocatedBytes] = [0, 0];
  for (let round = 0; round < 16; round++) {
    await machine.run(machine.below(400), async (_, vfs) => {
      const files = new ClusterFiles(vfs, "test", () => undefined);
      const kv = await ClusterKv.open({ files, clock: new ManualClock(), logger, obsoleteBytesMin: 30_000 }, "metadata/tree");
      const [first = 0, ...others] = keys.map((key) => Buffer.from(kv.get(key) ?? new Uint8Array(4)).readUInt32LE());
      expect([first >= synced, ...others, kv.get(`only${first - 1}`)]).toEqual([true, first, first, null]);
      if (synced > 0) expect(kv.get("old")).toHaveLength(3);
      else kv.write([{ key: "old", value: new Uint8Array(3) }]);
      const file = await files.open("metadata/tree", "read");
      // The rest of a batch that a crash has cut.
      const { sizeBytes } = (await vfs.getAttributes(file.ino)).attributes;
      await files.writeDurably(await files.open("metadata/tree", "create"), sizeBytes, [Buffer.from([1, 2, 3, 4, 1, 0, 0, 0, 9])]);
      for (let count = first + 1; ; count++) {
        const value = Buffer.alloc(4 + machine.below(5000));
        value.writeUInt32LE(count);
        kv.write([...[...keys, `only${count}`].map((key) => ({ key, value })), { key: `only${count - 1}`, value: null }]);
        await kv.flush();
        synced = count;
        ({ allocatedBytes } = (await vfs.getAttributes(file.ino, true)).attributes);
      }
    });
  }
  expect(synced).toBeGreaterThan(30);
  expect(allocatedBytes).toBeLessThan(120_000);
});
