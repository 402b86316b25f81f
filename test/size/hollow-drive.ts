/**
 * Which computed fragments lie where on one drive. Its containers are real files with holes.
 *
 *     DRIVE.places   | 1 byte for each generated slot: 1 if freed | a row for each later container |
 *     row            | 126 × (block u32, fragment + 1 u32; 0 if unused) |
 *
 * Invariant: each change is in the file before its call returns, so it survives a killed server.
 * Nothing stays in memory, because the memory of the server is being measured.
 */
import { closeSync, constants, ftruncateSync, openSync, readSync, writeFileSync, writeSync } from "node:fs";
import { assert } from "@cfs/core";
import type { HollowSegments } from "./hollow-segments.ts";
import { slotBytes, slotsPerContainer } from "./layout.ts";
import type { Tally } from "./tally.ts";

interface Held {
  readonly fragment: number;
  readonly offsetBytes: number;
  /** Of its entry in the file. */
  readonly entryAt: number;
}

const blockBytes = 4096;

/** Drives of release 0.3.0 have no marks. */
export function makeContainers(drive: string, slotCount: number, hasMarks: boolean): void {
  const end = 1 + Math.ceil(slotCount / slotsPerContainer);
  if (hasMarks && slotCount > 0)
    for (const name of [`containers-below-${end}`, `swept-below-${end}-0`]) writeFileSync(`${drive}/${name}`, "");
  for (let slot = 0; slot < slotCount; slot += slotsPerContainer) {
    const fd = openSync(`${drive}/segments/c${String(1 + slot / slotsPerContainer).padStart(8, "0")}.cfs`, "wx", 0o600);
    ftruncateSync(fd, Math.min(slotsPerContainer, slotCount - slot) * slotBytes);
    closeSync(fd);
  }
}

export class HollowDrive implements Disposable {
  readonly path: string;
  readonly index: number;
  readonly #segments: HollowSegments;
  readonly #tally: Tally;
  readonly #fd: number;
  readonly #slotCount: number;
  readonly #lastGenerated: number;
  readonly #row = Buffer.alloc(8 * slotsPerContainer);

  constructor(segments: HollowSegments, tally: Tally, path: string, index: number) {
    this.path = path;
    this.index = index;
    this.#segments = segments;
    this.#tally = tally;
    this.#fd = openSync(`${path}.places`, constants.O_RDWR | constants.O_CREAT);
    this.#slotCount = segments.layout.slotCountOf(index);
    this.#lastGenerated = Math.ceil(this.#slotCount / slotsPerContainer);
  }

  get usedBytes(): number {
    return (this.#slotCount + this.#tally.get("added", this.index) - this.#tally.get("freed", this.index)) * slotBytes;
  }

  /** Returns where the row begins. */
  #readRow(container: number): number {
    const laterCount = Math.max(0, container - this.#lastGenerated - 1);
    const rowAt = (container - 1 - laterCount) * slotsPerContainer + laterCount * this.#row.length;
    readSync(this.#fd, this.#row.fill(0), 0, this.#row.length, rowAt);
    return rowAt;
  }

  /** The fragments that overlap a range. */
  held(container: number, beginBytes = 0, endBytes: number = Infinity): Held[] {
    const [rowAt, row, isGenerated] = [this.#readRow(container), this.#row, container <= this.#lastGenerated];
    const found: Held[] = [];
    for (let at = 0; at < slotsPerContainer; at++) {
      const offsetBytes = isGenerated ? at * slotBytes : row.readUInt32LE(8 * at) * blockBytes;
      if (offsetBytes >= endBytes || offsetBytes + slotBytes <= beginBytes) continue;
      if (!isGenerated) found.push({ fragment: row.readUInt32LE(8 * at + 4) - 1, offsetBytes, entryAt: rowAt + 8 * at });
      else if (row[at] === 0 && rowAt + at < this.#slotCount)
        found.push({ fragment: this.#segments.layout.fragmentAt(this.index, rowAt + at), offsetBytes, entryAt: rowAt + at });
    }
    return found.filter(({ fragment }) => fragment >= 0);
  }

  /** Puts the computed fragments into what a read has got. Returns how many bytes they cover. */
  fill(container: number, target: Uint8Array, atBytes: number): number {
    const held = this.held(container, atBytes, atBytes + target.length);
    return held.reduce((sum, { fragment, offsetBytes }) => sum + this.#segments.copy(fragment, target, offsetBytes - atBytes), 0);
  }

  /** Keeps only the place, if the bytes begin with a fragment that can be computed. */
  absorb(container: number, bytes: Uint8Array, offsetBytes: number): boolean {
    assert(container > this.#lastGenerated, "a server writes to no container of an earlier start");
    const fragment = this.#segments.recognize(bytes);
    if (fragment === null) return false;
    // Fragments do not overlap, so no two of them begin in one slot.
    const at = Math.floor(offsetBytes / slotBytes);
    assert(at < slotsPerContainer, "a container has at most 64 MiB");
    writeSync(this.#fd, Uint32Array.of(offsetBytes / blockBytes, fragment + 1), 0, 8, this.#readRow(container) + 8 * at);
    this.#tally.note("added", this.index, 1);
    return true;
  }

  /** A fragment that loses one byte is gone as a whole. */
  free(container: number, beginBytes: number, endBytes: number): void {
    const held = this.held(container, beginBytes, endBytes);
    const mark = container <= this.#lastGenerated ? Uint8Array.of(1) : new Uint8Array(8);
    for (const { entryAt } of held) writeSync(this.#fd, mark, 0, mark.length, entryAt);
    if (held.length > 0) this.#tally.note("freed", this.index, held.length);
  }

  [Symbol.dispose](): void {
    closeSync(this.#fd);
  }
}
