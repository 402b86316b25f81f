/** A cluster without faults, and files with a copy in memory, for tests that count its space. */
import { createCipheriv } from "node:crypto";
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { segmentWorkOf } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";

import { Simulation } from "../engine/simulation.ts";
import { plainFile } from "../mount/crowd-program.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import type { MountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { superuser } from "../mount/mount-user.ts";
import { makeDirectories } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

export interface KnownFile {
  readonly mounted: Mounted;
  readonly directory: InodeNumber;
  readonly name: Name;
  readonly ino: InodeNumber;
  bytes: Buffer;
}

const readWrite = 0o2;
const readBytes = 1 << 20;

export class GarbageBed extends SimCluster {
  readonly files: KnownFile[] = [];
  /** Each directory belongs to one of two mounts. */
  readonly places: Pick<KnownFile, "mounted" | "directory">[] = [];
  readonly #noise = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16));
  #nameCount = 0;

  /** Of each drive, cfs may use `ownBytes`. */
  static async open(shape: Partial<MountPlan>, shardCount: number, ownBytes?: number): Promise<GarbageBed> {
    const sim = new Simulation({ seed: 1 });
    const sizes = { logFileBytes: 4 << 20, logChunkBytes: 2 << 20, recordBytes: 512 << 10, compactBytes: 64 << 10, delayMeanUs: 300 };
    const placement = { shardCount, isScattered: true };
    const plan = { ...drawMountPlan(sim.random), ...sizes, placement, defragments: false, sessionKeepMs: undefined, ...shape };
    const bed = new GarbageBed({ sim, plan, rules: standardMountRules });
    if (ownBytes !== undefined) for (const { disk } of bed.servers.list) disk.limit(ownBytes);
    await bed.start();
    const [one, other] = await bed.finish("mounts", Promise.all([bed.mount(), bed.mount()]));
    const directories = await bed.finish("directories", makeDirectories(one, shardCount, shardCount));
    bed.places.push(...directories.map((directory, at) => ({ directory, mounted: at % 2 === 0 ? one : other })));
    return bed;
  }

  get engine(): OpenEngine {
    assert(this.servers.engine !== undefined, "a server coordinates");
    return this.servers.engine;
  }

  get liveBytes(): number {
    return this.files.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** By the compactor of the coordinator. */
  get movedBytes(): number {
    return segmentWorkOf(this.engine).compactor.bytesMoved;
  }

  /** Bytes that do not compress. */
  noise(lengthBytes: number): Buffer {
    return this.#noise.update(Buffer.alloc(lengthBytes));
  }

  async pass(seconds: number): Promise<void> {
    await this.sim.run(this.sim.nowUs + seconds * 1e6);
  }

  async create({ mounted, directory }: GarbageBed["places"][number]): Promise<KnownFile> {
    const name = `f${this.#nameCount++}` as Name;
    const { ino } = (await mounted.vfs.makeNode(directory, name, plainFile, superuser)).attributes;
    const file = { mounted, directory, name, ino, bytes: Buffer.alloc(0) };
    this.files.push(file);
    return file;
  }

  /** With fsync. False after ENOSPC. */
  async write(file: KnownFile, offsetBytes: number, bytes: Buffer): Promise<boolean> {
    const { vfs, session } = file.mounted;
    session.checkLeases();
    const { handle } = await vfs.open(file.ino, readWrite, superuser);
    try {
      await vfs.write(handle, offsetBytes, bytes, { killSetId: false, fromPageCache: false, appends: false });
      await vfs.sync(handle, false);
    } catch (reason) {
      if (reason instanceof CfsError && reason.code === "NO_SPACE") return false;
      throw reason;
    } finally {
      await vfs.release(handle);
    }
    if (offsetBytes + bytes.length > file.bytes.length) file.bytes = Buffer.concat([file.bytes], offsetBytes + bytes.length);
    file.bytes.set(bytes, offsetBytes);
    return true;
  }

  async remove(file: KnownFile): Promise<void> {
    const { mounted, directory, name, ino } = file;
    this.files.splice(this.files.indexOf(file), 1);
    await mounted.vfs.unlink(directory, name, superuser);
    mounted.vfs.forget(ino, 1);
  }

  /** Each byte of each file, and the state. */
  async check(): Promise<void> {
    await this.finish("reads", this.#readAll());
    await this.finish("the state", this.servers.check());
  }

  async #readAll(): Promise<void> {
    for (const { mounted, ino, bytes } of this.files) {
      const { handle } = await mounted.vfs.open(ino, 0, superuser);
      for (let at = 0; at < bytes.length; at += readBytes) {
        const read = await mounted.vfs.read(handle, at, readBytes);
        assert(Buffer.concat(read.parts).equals(bytes.subarray(at, at + readBytes)), "a file keeps its bytes");
        read.release();
      }
      await mounted.vfs.release(handle);
    }
  }
}
