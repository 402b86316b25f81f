/**
 * A program that saves more than it deletes, in a directory of its own, and reads its files again.
 *
 * Promises: its only error is ENOSPC, and only from a save. A synced file keeps its bytes.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { superuser } from "../mount/mount-user.ts";
import { checkFile, saveFile } from "../mount/saved-files.ts";
import type { SavedFile } from "../mount/saved-files.ts";

export interface SyncedFile extends SavedFile {
  readonly syncedUs: number;
  /** When its unlink began. */
  removedUs: number;
}

/** In the inode, in the log, and in a segment at once. */
const sizes = [2_000, 20_000, 200_000, 700_000, 1 << 20];
const thinkMeanUs = 200_000;

export class Filler {
  /** Also those that are deleted. */
  readonly synced: SyncedFile[] = [];
  callCount = 0;
  readonly #sim: Simulation;
  readonly #random: SimRandom;
  #mounted: Mounted;
  readonly #directory: InodeNumber;

  constructor(sim: Simulation, mounted: Mounted, directory: InodeNumber) {
    this.#sim = sim;
    this.#random = sim.random.fork(`filler ${directory}`);
    this.#mounted = mounted;
    this.#directory = directory;
  }

  get files(): SyncedFile[] {
    return this.synced.filter(({ removedUs }) => removedUs === Number.POSITIVE_INFINITY);
  }

  async work(untilUs: number): Promise<void> {
    const random = this.#random;
    while (this.#sim.nowUs < untilUs) {
      const { files } = this;
      if (files.length === 0 || random.chance(0.6)) await this.save(random.pick(sizes));
      else if (random.chance(0.4)) await this.remove(random.pick(files));
      else await this.check(random.pick(files));
      await this.think();
    }
  }

  think(): Promise<void> {
    return new Promise((resolve) => this.#mounted.node.process.after(this.#random.exponential(thinkMeanUs), resolve));
  }

  /** False after ENOSPC. */
  async save(sizeBytes: number = 1 << 20): Promise<boolean> {
    const file = { directory: this.#directory, name: `f${this.callCount++}` as Name, sizeBytes };
    const isSaved = await succeeds(saveFile(this.#mounted, file), "NO_SPACE");
    this.#sim.note(this.#mounted.node.process.id, isSaved ? "has saved" : "has no space for", file.name, sizeBytes);
    if (isSaved) this.synced.push({ ...file, syncedUs: this.#sim.nowUs, removedUs: Number.POSITIVE_INFINITY });
    else await succeeds(this.#unlink(file), "NOT_FOUND");
    return isSaved;
  }

  check(file: SavedFile): Promise<void> {
    this.callCount++;
    return checkFile(this.#mounted, file);
  }

  remove(file: SyncedFile): Promise<void> {
    this.callCount++;
    file.removedUs = this.#sim.nowUs;
    return this.#unlink(file);
  }

  /** Ends the session of its mount, and goes on with another mount. */
  async remount(replace: (old: Mounted) => Promise<Mounted>): Promise<void> {
    await succeeds(this.#mounted.vfs.syncAll(), "NO_SPACE");
    this.#mounted = await replace(this.#mounted);
  }

  async #unlink({ directory, name }: SavedFile): Promise<void> {
    this.#mounted.session.checkLeases();
    await this.#mounted.vfs.unlink(directory, name, superuser);
  }
}

async function succeeds(call: Promise<void>, allowed: CfsError["code"]): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === allowed) return false;
    throw reason;
  }
}
