/**
 * The records of a shard that no survivor can read. A missing record usually means "nothing here",
 * so a file would read as zeros and a snapshot would show the present. These become errors instead.
 *
 * Invariant: the repair frees nothing of such a shard because a record is missing.
 */
import type { InodeNumber } from "@cfs/core";
import { fileRange, listInodeNumbers, parseRegionKey, regionBytes, regionKey, segmentOfKey } from "@cfs/namespace";
import type { Inode, KvKey, KvState, ProblemMend } from "@cfs/namespace";
import type { KeyGap } from "../remains/past-damage.ts";
import { unlessDamaged } from "../remains/past-damage.ts";

const pageSize = 256;

/** By the first letter of their keys (keys.ts in namespace). */
const kindNames: Readonly<Record<string, string>> = {
  DEFIMNSX: "files and directories",
  HYkrs: "snapshots",
  tuw: "the trash",
  q: "quotas",
  xhQWfo: "settings",
  y: "retention",
  KV: "members and the audit log",
};

export class LostRecords {
  readonly gaps: readonly KeyGap[];

  constructor(gaps: readonly KeyGap[]) {
    this.gaps = gaps;
  }

  overlaps({ begin, end }: KeyGap): boolean {
    return this.gaps.some((gap) => gap.begin < end && begin < gap.end);
  }

  has(key: KvKey): boolean {
    return this.overlaps({ begin: key, end: `${key}\0` });
  }

  /** For the operator. */
  get text(): string {
    const isHit = (letter: string): boolean => this.overlaps({ begin: letter, end: `${letter}\xff` });
    const kinds = Object.entries(kindNames).flatMap(([letters, name]) => (Array.from(letters).some(isHit) ? name : []));
    return `a part of its state is damaged in every copy, so records of these may be missing: ${kinds.join(", ") || "counters"}`;
  }

  /** The regions of files whose record is lost, with the small files that have lost their bytes. */
  async *regionsIn(state: KvState): AsyncGenerator<{ readonly inode: Inode; readonly index: number }> {
    if (!this.overlaps({ begin: "E", end: "G" })) return;
    let page: InodeNumber[] = [];
    do {
      page = await listInodeNumbers(state, page.at(-1) ?? 0, pageSize);
      for (const ino of page) {
        const inode = await unlessDamaged(() => state.inode(ino));
        if (inode === null) continue;
        if (inode.inlineBytes > 0 && state.inlineRecord(ino) === null) yield { inode, index: 0 };
        else if (inode.hasExtents) for (const index of this.#lostIndexes(state, inode)) yield { inode, index };
      }
    } while (page.length === pageSize);
  }

  *#lostIndexes(state: KvState, { ino, sizeBytes }: Inode): Generator<number> {
    const own = fileRange("E", ino);
    const isListLost = this.overlaps(fileRange("M", ino)) || this.overlaps(fileRange("N", ino));
    const indexAt = (key: KvKey): number => parseRegionKey(key.padEnd(regionKey(ino, 0).length, "\0")).index;
    for (const gap of this.gaps.filter(({ begin, end }) => begin < own.end && own.begin < end)) {
      const end = Math.min(Math.ceil(sizeBytes / regionBytes), gap.end < own.end ? indexAt(gap.end) + 1 : Infinity);
      for (let index = gap.begin > own.begin ? indexAt(gap.begin) : 0; index < end; index++) {
        // Without its list, any hole may have been data.
        if (!isListLost) index = state.findRegions(ino, { begin: index, end, countMax: 1, isBackward: false })[0] ?? end;
        if (index < end && this.has(regionKey(ino, index)) && state.region(ino, index) === null) yield index;
      }
    }
  }

  /** Such a repair waits for `cfs fsck --repair`, so that a salvage can still find the data. */
  wouldFree(state: KvState, mend: ProblemMend): boolean {
    if (this.gaps.length === 0) return false;
    if (mend.kind === "segment") return mend.refs.some(({ delta }) => delta < 0);
    if (mend.kind === "extentBytes") return mend.bytes.some(({ delta }) => delta < 0);
    if (mend.kind === "logRun") return mend.extentsDelta < 0;
    if (mend.kind === "derivedKey") return mend.key.startsWith("p") && state.segment(segmentOfKey(mend.key)) === null;
    return (mend.kind === "marks" || mend.kind === "xattrs") && state.inode(mend.ino) === null;
  }
}
