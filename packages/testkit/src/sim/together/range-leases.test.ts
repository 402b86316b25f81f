/** Many writers of one file: what their calls wait for, and that each sees all earlier ones. */
import type { InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { describe, expect, test } from "vitest";

import { PathShell } from "../mount/path-shell.ts";
import type { ServerNode } from "../mount/server-node.ts";
import type { KernelFile } from "./kernel-file.ts";
import { sharedFile } from "./kinds-of-work.ts";
import { plantedRangeBugs } from "./planted-range-leases.ts";
import { WaitBed } from "./wait-bed.ts";
import type { Waits } from "./wait-bed.ts";

/** A file that all mounts have open, and its model. The first handles use the page cache. */
class Scene {
  readonly bed: WaitBed;
  readonly path: string;
  readonly files: KernelFile[] = [];
  readonly #model = Buffer.alloc(8 << 20);
  sizeBytes = 0;
  #value = 0;

  constructor(bed: WaitBed) {
    this.bed = bed;
    this.path = `file${bed.cluster.sim.nowUs}`;
  }

  static async open(bed: WaitBed, isDirect = false): Promise<Scene> {
    const scene = new Scene(bed);
    await bed.run(async () => {
      await bed.kernel(0).writeFile(scene.path, Buffer.alloc(0));
      for (const kernel of bed.kernels) scene.files.push(await kernel.open(scene.path, "r+"));
      await scene.stripes(4_096, 2);
      if (!isDirect) return;
      for (const [rank, kernel] of bed.kernels.entries()) scene.files[rank] = await kernel.open(scene.path, "r+");
      await scene.stripes(4_096, 2);
    });
    return scene;
  }

  file(rank: number): KernelFile {
    return this.files[rank] as KernelFile;
  }

  write(rank: number, offsetBytes: number, lengthBytes: number, file = this.file(rank)): Promise<void> {
    const data = Buffer.alloc(lengthBytes, 1 + (this.#value++ % 255));
    this.#model.set(data, offsetBytes);
    this.sizeBytes = Math.max(this.sizeBytes, offsetBytes + lengthBytes);
    return file.write(offsetBytes, data);
  }

  /** The mounts write behind the end, one after the other. */
  async stripes(recordBytes: number, count: number): Promise<void> {
    for (let at = 0; at < count * this.files.length; at++) await this.write(at % this.files.length, this.sizeBytes, recordBytes);
  }

  truncate(rank: number, sizeBytes: number): Promise<void> {
    this.#model.fill(0, (this.sizeBytes = sizeBytes));
    return this.file(rank).truncate(sizeBytes);
  }

  async check(rank: number, offsetBytes: number, lengthBytes: number): Promise<void> {
    const right = this.#model.subarray(offsetBytes, Math.min(this.sizeBytes, offsetBytes + lengthBytes));
    if (!(await this.file(rank).read(offsetBytes, lengthBytes)).equals(right)) throw new Error(`wrong bytes at ${offsetBytes}`);
  }

  async checkAll(rank = 0): Promise<void> {
    if (Number((await this.file(rank).stat()).size) !== this.sizeBytes) throw new Error("wrong size");
    for (let at = 0; at < this.sizeBytes; at += 1 << 19) await this.check(rank, at, 1 << 19);
  }

  /** All mounts work at the same time. */
  measure(count: number, call: (rank: number, at: number) => Promise<unknown>): Promise<Waits> {
    return this.bed.measure((counted) =>
      Promise.all(
        this.bed.kernels.map(async (kernel, rank) => {
          for (let at = 0; at < count; at++) await counted(kernel, () => call(rank, at)).then(() => kernel.caches.link.pass(300));
        }),
      ),
    );
  }

  get server(): ServerNode {
    const { list, engine } = this.bed.cluster.servers;
    const shard = shardOf(Number(this.file(0).inode.nodeid) as InodeNumber, engine?.shards.count ?? 1);
    return list[(engine?.shards.team.owners[shard] ?? 0) - 1] as ServerNode;
  }
}

describe.each([4, 16])("%i mounts", (mountCount) => {
  test("write different bytes without recalls, in any pattern", async () => {
    const bed = await WaitBed.open({ mountCount });
    const patterns: Record<string, (rank: number, at: number) => number> = {
      stripes: (rank, at) => at * mountCount + rank,
      "a part each": (rank, at) => rank * 128 + at,
      blocks: (rank, at) => ((at >> 2) * mountCount + rank) * 4 + (at % 4),
      scattered: (rank, at) => ((at * 37) % 128) * mountCount + ((rank + at * at) % mountCount),
    };
    for (const [name, placeOf] of Object.entries(patterns)) {
      const scene = await Scene.open(bed);
      const waits = await scene.measure(128, (rank, at) => scene.write(rank, 200_000 + 301 * placeOf(rank, at), 301));
      expect(waits.recalls, name).toBeLessThanOrEqual(0.05);
      expect(waits.roundTrips, name).toBeLessThan(name === "scattered" ? 1.1 : 0.4);
      // Turns would reach these counts too, but only by making the others wait.
      expect(waits.timers, name).toBe(0);
      await bed.run(() => scene.checkAll());
    }
  });

  test("store their records themselves, and read them ahead from the nodes", async () => {
    const { write, read } = await sharedFile(await WaitBed.open({ mountCount }), 100);
    expect(write.recalls).toBeLessThanOrEqual(0.05);
    expect(write.sent["command"] ?? 0).toBeLessThan(0.2);
    expect(read.sent["read"] ?? 0).toBeLessThan(0.25);
    expect(read.roundTrips).toBeLessThan(0.15);
    expect(read.sent["plan"]).toBeLessThan(0.07);
  });
});

test("mounts that keep writing the same bytes take turns", async () => {
  const scene = await Scene.open(await WaitBed.open());
  expect((await scene.measure(1_000, (rank) => scene.write(rank, 8_192, 512))).recalls).toBeLessThan(0.1);
});

test("a direct read recalls only the writer of its bytes", async () => {
  const scene = await Scene.open(await WaitBed.open(), true);
  await scene.bed.run(() => scene.stripes(5_000, 1));
  const waits = await scene.bed.measure((counted) => counted(scene.bed.kernel(0), () => scene.check(0, scene.sizeBytes - 10_000, 5_000)));
  expect(waits.sent["recall"]).toBe(1);
});

test("a mount that is left alone gets the lease again", async () => {
  const scene = await Scene.open(await WaitBed.open());
  const waits = await scene.measure(1_000, async (rank, at) => rank === 0 && scene.write(0, 100_000 + ((at * at) % 4_001) * 32, 16));
  expect(4 * waits.roundTrips).toBeLessThan(0.3);
});

test("the file has the time of the last write, whichever arrives last", async () => {
  const scene = await Scene.open(await WaitBed.open());
  await scene.bed.run(async () => {
    await scene.stripes(5_000, 1);
    await scene.bed.kernel(1).caches.link.pass(50_000);
    await scene.bed.kernel(1).writeFile("stamp", Buffer.alloc(0));
    await scene.write(1, scene.sizeBytes, 5_000);
    await scene.bed.kernel(1).syncAll();
    const shell = new PathShell(scene.bed.kernel(2).mounted.vfs);
    const [{ mtime }, { mtime: before }] = [await shell.stat(scene.path), await shell.stat("stamp")];
    expect((mtime.sec - before.sec) * 1e9 + mtime.nsec - before.nsec).toBeGreaterThanOrEqual(0);
  });
});

test("the late write of a silent mount spares a newer one, and is reported", async () => {
  const scene = await Scene.open(await WaitBed.open({ keepsSessions: false }));
  const { wires } = scene.bed.cluster;
  const { id } = scene.bed.kernel(1).mounted.node.process;
  await scene.bed.run(async () => {
    await scene.file(1).sync();
    await scene.write(1, 100_000, 5_000);
    wires.partition((one, other) => one === id || other === id);
    await scene.write(2, 100_000, 5_000);
    wires.partition(() => false);
    await expect(scene.file(1).sync()).rejects.toMatchObject({ code: "IO" });
    await scene.checkAll(1);
    expect(await scene.bed.kernel(1).list("lost+found")).not.toEqual([]);
  });
});

test("an fsync covers the earlier writes of other mounts", async () => {
  const scene = await Scene.open(await WaitBed.open());
  const counts = (): number[] => scene.bed.kernels.map(({ mounted }) => mounted.session.undurableCount);
  await scene.bed.run(() => scene.stripes(5_000, 1));
  expect(counts()).not.toContain(0);
  await scene.bed.run(() =>
    scene
      .file(3)
      .sync()
      .then(() => scene.bed.kernel(3).caches.link.pass(1_000)),
  );
  expect(counts()).toEqual([0, 0, 0, 0]);
});

test("late writes that have joined runs do not conflict with each other", async () => {
  const scene = await Scene.open(await WaitBed.open({ keepsSessions: false }));
  const [{ wires }, { vfs, node }] = [scene.bed.cluster, scene.bed.kernel(1).mounted];
  await scene.bed.run(async () => {
    const handle = await new PathShell(vfs).open(scene.path);
    await scene.write(2, 50_000, 10);
    await scene.bed.kernel(2).syncAll();
    await scene.write(1, 100_000, 4_000);
    await scene.file(1).sync();
    wires.partition((one, other) => one === node.process.id || other === node.process.id);
    for (const at of [0, 1, 2, 3, 9]) await vfs.write(handle, 100_000 + at, Buffer.alloc(1), { killSetId: false, fromPageCache: false });
    await scene.file(2).stat();
    wires.partition(() => false);
    await expect(scene.file(1).sync()).resolves.toBeUndefined();
  });
});

describe("the pages of a write", () => {
  const at = 1 << 20;

  /** From now on the kernel of mount 3 drops pages only after the result is called. */
  async function stall(scene: Scene): Promise<() => void> {
    const { vfs } = scene.bed.kernel(3).mounted;
    const [tell, { promise, resolve }] = [vfs.onInvalidate, Promise.withResolvers<void>()];
    await scene.write(3, 2 * at, 1);
    vfs.onInvalidate = (what, done) => void promise.then(() => tell?.(what, done));
    return resolve;
  }

  test("go before another mount overwrites them, however slow the kernel is", async () => {
    const scene = await Scene.open(await WaitBed.open());
    await scene.bed.run(async () => {
      const resume = await stall(scene);
      // It must return, because its own locks may be what the kernel waits for.
      await scene.write(3, at, 8_192);
      const checked = scene.write(1, at, 8_192).then(() => scene.check(3, at, 8_192));
      await Promise.all([checked, scene.bed.kernel(3).caches.link.pass(2_000_000).then(resume)]);
      expect(await scene.checkAll()).toBeUndefined();
    });
  });

  test("do not come back with their old bytes while it waits", async () => {
    const scene = await Scene.open(await WaitBed.open());
    await scene.bed.run(async () => {
      await stall(scene);
      const writing = scene.write(3, at, 8_192);
      await scene.bed.kernel(3).caches.link.pass(20_000);
      scene.file(3).inode.dropPages(at, 4_096);
      await Promise.all([scene.file(3).read(at, 4_096), writing]);
      expect(await scene.check(3, at, 8_192)).toBeUndefined();
    });
  });
});

test("the pages behind the locked one of a waiting write go before the lease", async () => {
  const { bed, path } = new Scene(await WaitBed.open());
  const [at, mark] = [100_000, Buffer.from("new")];
  await bed.run(async () => {
    await bed.kernel(0).writeFile(path, Buffer.alloc(2 * at));
    const [one, other] = [await bed.kernel(1).open(path, "r+"), await bed.kernel(2).open(path, "r+")];
    for (const file of [one, other, one]) await file.read(at, 3);
    const seen = other.write(at, mark).then(() => one.inode.pages.get(Math.floor(at / 4_096)));
    await one.write(9, mark);
    expect([one.isDirect, await seen, await one.read(at, 3)]).toEqual([false, undefined, mark]);
  });
});

/** Each meets open writes of all mounts. The last two pages are of mount 3. */
const meetings: Record<string, (scene: Scene, last: number) => Promise<unknown>> = {
  overwrite: async (scene, last) => {
    await scene.write(1, last, 8_192);
    await scene.bed.kernel(1).syncAll();
    await scene.check(3, Math.ceil(last / 4_096) * 4_096, 4_096);
  },
  read: async (scene, last) => {
    await scene.write(1, scene.sizeBytes, 100);
    await scene.bed.kernel(1).syncAll();
    await scene.check(1, last, 8_192);
  },
  append: (scene) => scene.bed.kernel(1).withFile(scene.path, "a", (file) => scene.write(1, scene.sizeBytes, 100, file)),
  truncate: (scene, last) => scene.truncate(1, last + 7),
};

const faults: Record<string, (scene: Scene) => void> = {
  none: () => undefined,
  reconnect: ({ bed }) => bed.kernel(3).mounted.node.reconnect(),
  move: ({ bed, server }) => bed.cluster.servers.maintain(server.process.id, 2),
  kill: ({ server }) => {
    server.crash("kill");
    server.start();
  },
};

async function meetAll(bed: WaitBed, fault: string): Promise<void> {
  for (const isDirect of [false, true]) {
    for (const meet of Object.values(meetings)) {
      const scene = await Scene.open(bed, isDirect);
      await bed.run(async () => {
        await scene.stripes(9_000, 1);
        faults[fault]?.(scene);
        if (fault !== "none") await bed.kernel(0).caches.link.pass(100_000);
        await scene.write(3, scene.sizeBytes - 8_192, 8_192);
        await meet(scene, scene.sizeBytes - 8_192);
        await scene.checkAll(2);
        for (const file of scene.files) await file.close();
      });
      await bed.cluster.until(() => (bed.cluster.servers.engine?.shards.team.isWhole === true ? null : "shards wait"));
    }
  }
}

test.each(Object.keys(faults))("each call sees the open writes of all mounts; fault: %s", async (fault) => {
  await expect(meetAll(await WaitBed.open(), fault)).resolves.toBeUndefined();
});

test.each(Object.entries(plantedRangeBugs))("the planted bug %s is noticed", async (name, bug) => {
  // The server's own assertion stops this one before a byte is wrong.
  const finding = name === "leaseBesideRanges" ? /their stand-in has the lease/ : /wrong (bytes|size)/;
  await expect(meetAll(await WaitBed.open({ bug }), "none")).rejects.toThrow(finding);
});

test("so is a kernel that keeps the pages of a write", async () => {
  const bed = await WaitBed.open();
  const { vfs } = bed.kernel(3).mounted;
  const tell = vfs.onInvalidate;
  vfs.onInvalidate = (what, done) => (what.kind === "pages" ? done?.() : tell?.(what, done));
  await expect(meetAll(bed, "none")).rejects.toThrow("wrong bytes");
});

test("when others take the last free space, a write fails itself and is not lost later", async () => {
  let availableBytes = 100 << 20;
  const bed = await WaitBed.open({
    mountCount: 2,
    driveBytes: 2 ** 40,
    bug: {
      engine: ({ capacity }) => void Object.defineProperty(capacity, "availableBytes", { configurable: true, get: () => availableBytes }),
    },
  });
  const scene = await Scene.open(bed, true);
  await bed.run(async () => {
    await scene.stripes(47_008, 4);
    availableBytes = 0;
    await expect(scene.file(0).write(scene.sizeBytes, Buffer.alloc(47_008))).rejects.toThrow(/NO_SPACE|ENOSPC|28/);
    await scene.checkAll(1);
  });
});
