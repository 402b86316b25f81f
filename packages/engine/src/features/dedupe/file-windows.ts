/**
 * Chooses the next part of a waiting file, and the stretches in it that lack fingerprints. Pure:
 * records in, a plan out.
 *
 * A stretch runs over the borders of regions, writes and segments. So its chunks depend only on
 * its content, and not on how it was written.
 */
import { visitExtents } from "@cfs/namespace";
import type { Fingerprint, KvState, QueuedFile, Segment } from "@cfs/namespace";
import type { Reference } from "../../upkeep/reclaim/moves.ts";
import type { Stretch } from "../../upkeep/reclaim/stretches.ts";

export interface FileWindow {
  readonly file: QueuedFile;
  readonly tenant: Fingerprint["tenant"];
  readonly stretches: readonly Stretch[];
  /** Of the stretches. */
  readonly sizeBytes: number;
  readonly extentCount: number;
  /** Before the end of the waiting range if a limit has closed the window. */
  readonly endBytes: number;
}

export interface WindowLimits {
  readonly sizeBytes: number;
  readonly extentCount: number;
  readonly canCopy: (segment: Segment) => boolean;
}

/** Null: the file has to wait, for the packer or for drives that give its copy as much parity. */
export function windowOf(state: KvState, file: QueuedFile, limits: WindowLimits): FileWindow | null {
  const { ino } = file;
  const tenant = state.dedupe.tenantOf(state.inode(ino));
  const stretches: (Stretch & { lengthBytes: number; references: Reference[] })[] = [];
  const window = { file, tenant: tenant ?? 0, stretches, sizeBytes: 0, extentCount: 0, endBytes: file.endBytes } satisfies FileWindow;
  if (tenant === null) return window;
  let mustWait = false as boolean;
  visitExtents(state, ino, file.beginBytes, file.endBytes, (offsetBytes, { lengthBytes, source }) => {
    if (window.sizeBytes + lengthBytes > limits.sizeBytes || ++window.extentCount > limits.extentCount) {
      window.endBytes = offsetBytes;
      return false;
    }
    mustWait = source.kind === "log";
    if (source.kind !== "chunk") return !mustWait;
    const segment = state.segment(source.segment);
    // What only the bucket has is not fetched for this.
    if (segment === null || segment.places.length === 0 || segment.chunks[source.chunkIndex]?.fingerprint?.tenant === tenant) return true;
    let last = stretches.at(-1);
    if (last === undefined || last.offsetBytes + last.lengthBytes < offsetBytes)
      stretches.push((last = { ino, offsetBytes, lengthBytes: 0, references: [] }));
    last.references.push({ ino, offsetBytes, lengthBytes, source });
    last.lengthBytes += lengthBytes;
    window.sizeBytes += lengthBytes;
    mustWait = !limits.canCopy(segment);
    return !mustWait;
  });
  return mustWait ? null : window;
}

/** `beginBytes` counts from the start of the stretch. The references are cut to the part. */
export function partOf({ ino, offsetBytes, references }: Stretch, beginBytes: number, lengthBytes: number): Stretch {
  const [begin, end] = [offsetBytes + beginBytes, offsetBytes + beginBytes + lengthBytes];
  const cut = (reference: Reference): Reference => {
    const [from, to] = [Math.max(begin, reference.offsetBytes), Math.min(end, reference.offsetBytes + reference.lengthBytes)];
    const rawOffsetBytes = reference.source.rawOffsetBytes + from - reference.offsetBytes;
    return { ino, offsetBytes: from, lengthBytes: to - from, source: { ...reference.source, rawOffsetBytes } };
  };
  const within = references.filter((one) => one.offsetBytes < end && one.offsetBytes + one.lengthBytes > begin);
  return { ino, offsetBytes: begin, lengthBytes, references: within.map(cut) };
}
