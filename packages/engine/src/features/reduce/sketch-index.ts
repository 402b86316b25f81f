/**
 * Says which segment may have a chunk that is similar to a sketch. It is a cache of chunk tables
 * with a fixed size: a new word takes the slot of an older one. A wrong answer costs only a read.
 */
import type { SegmentId } from "@cfs/core";
import { shardOfSegment } from "@cfs/namespace";
import type { Sketch } from "@cfs/native";

/** 24 MiB, for about a million chunks. */
const slotBits = 21;

const slotOf = (shard: number, word: number): number => Math.imul(word + shard, 0x9e37_79b1) >>> (32 - slotBits);

export class SketchIndex {
  readonly #words = new Uint32Array(1 << slotBits);
  readonly #segments = new Float64Array(1 << slotBits);

  /** `isOld`: a newer segment keeps the words that both have. */
  add(segment: SegmentId, sketch: Sketch, isOld = false): void {
    for (const word of sketch) {
      const slot = slotOf(shardOfSegment(segment), word);
      if (isOld && this.#words[slot] === word && (this.#segments[slot] ?? 0) > segment) continue;
      this.#words[slot] = word;
      this.#segments[slot] = segment;
    }
  }

  /** The newest one. */
  find(shard: number, sketch: Sketch): SegmentId | null {
    let found: SegmentId | null = null;
    for (const word of sketch) {
      const slot = slotOf(shard, word);
      const segment = this.#segments[slot] as SegmentId;
      if (word !== 0 && this.#words[slot] === word && shardOfSegment(segment) === shard && segment > (found ?? 0)) found = segment;
    }
    return found;
  }
}
