/**
 * The directory that takes the place of a shared one that was deleted, as after a restore from a
 * snapshot. Its files are new inodes, so the sites then compare their whole trees.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import { SharedTree } from "./shared-tree.ts";
import type { Site } from "./site.ts";

/** In intervals: a restore is over when the directory has not grown for so long. */
const calmIntervals = 3;
/** In intervals: programs that keep adding files must not hold the pair up for ever. */
const waitIntervalsMax = 1_800;

interface Sighting {
  readonly ino: InodeNumber;
  readonly entryCount: number;
  readonly firstMs: number;
  readonly grownMs: number;
}

function removed(text: string, next: string): never {
  throw new CfsError("NOT_FOUND", text, { details: { next: `${next}, or end the pair: cfs admin site remove` } });
}

export class Successor {
  #seen: Sighting | null = null;

  /** Throws why the pair cannot go on yet. */
  async find({ ports, settings, store }: Site): Promise<InodeNumber> {
    const ino = await ports.cluster.successor();
    const cut = store.cursor.base || store.cursor.complete;
    const former = cut === 0 ? null : await new SharedTree(ports, settings.root, cut).inode(settings.root);
    const wasEmpty = former?.entryCount === 0;
    if (ino === null) removed("the shared directory has been removed", wasEmpty ? "make it again" : "restore it from a snapshot");
    const { uid, entryCount } = await ports.vfs.liveTree.existing(ino);
    // Else whoever may write to the directory above could get all files of the other site.
    if (uid !== 0 && uid !== former?.uid)
      removed("the shared directory was replaced by one of another user", "give that to root or to the former owner");
    if (entryCount === 0 && settings.role === "source" && !wasEmpty)
      removed("the shared directory was replaced by an empty one, which would empty the copy", "restore its files");
    await this.#mustBeCalm(new SharedTree(ports, ino, live), ports.clock.monotonicMs(), settings.intervalMs);
    return ino;
  }

  async #mustBeCalm(now: SharedTree, nowMs: number, intervalMs: number): Promise<void> {
    let entryCount = 0;
    for await (const { entries } of now.walk(now.root)) entryCount += entries.length;
    const last = this.#seen?.ino === now.root ? this.#seen : null;
    const firstMs = last?.firstMs ?? nowMs;
    const grownMs = last !== null && entryCount <= last.entryCount ? last.grownMs : nowMs;
    this.#seen = { ino: now.root, entryCount, firstMs, grownMs };
    if (nowMs < grownMs + calmIntervals * intervalMs && nowMs < firstMs + waitIntervalsMax * intervalMs)
      throw new CfsError("AGAIN", "the shared directory is back, and the pair waits for the end of its restore");
  }
}
