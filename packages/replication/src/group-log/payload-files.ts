/**
 * Which payloads each file of the log holds, and whether any of them is still needed.
 *
 * A payload is needed while its entry is in the log, and then as long as the state of the group
 * uses it. Neither comes back, so a file moves the rows of no use to the front of its list, and
 * never asks about them again.
 */
import { CfsError } from "@cfs/core";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupId, PayloadUse } from "../group-log.ts";

interface FilePayloads {
  /** Group and index of each. */
  readonly rows: number[];
  /** Rows before it are not needed. */
  cursor: number;
  /** A start learns where the payloads lie from this file on; the file itself at first. */
  placedFileId: number;
}

/** A reader that does not know the term asks for term 0. */
export function isOfTerm(storedTerm: number, wantedTerm = 0): boolean {
  return wantedTerm === 0 || storedTerm === wantedTerm;
}

export function payloadNotHere(group: GroupId, index: number): CfsError {
  return new CfsError("NOT_FOUND", `the payload of entry ${index} of group ${group} is not here`);
}

export class PayloadFiles {
  readonly #groups: ReadonlyMap<GroupId, GroupEntries>;
  readonly #files: Map<number, FilePayloads> = new Map();
  /** How often a row was looked at. */
  lookCount = 0;

  constructor(groups: ReadonlyMap<GroupId, GroupEntries>) {
    this.#groups = groups;
  }

  add(fileId: number, group: GroupId, index: number, placedFileId: number = fileId): void {
    const file = this.#files.get(fileId);
    if (file === undefined) this.#files.set(fileId, { rows: [group, index], cursor: 0, placedFileId });
    else file.rows.push(group, index);
  }

  #isNeeded(fileId: number, group: GroupId, index: number, isInUse: PayloadUse): boolean {
    this.lookCount++;
    const entries = this.#groups.get(group);
    if (entries === undefined) return false;
    const row = entries.payloads.rowOf(index);
    return row !== -1 && entries.payloads.fileIdAt(row) === fileId && (index >= entries.firstIndex || isInUse(group, index));
  }

  *#needed(fileId: number, isInUse: PayloadUse): Generator<[GroupId, number]> {
    const file = this.#files.get(fileId);
    if (file === undefined) return;
    const { rows } = file;
    for (let at = file.cursor; at < rows.length; at += 2) {
      const [group, index] = [rows[at] as number, rows[at + 1] as number];
      if (this.#isNeeded(fileId, group, index, isInUse)) yield [group, index];
      else {
        rows.copyWithin(at, file.cursor, file.cursor + 2);
        rows[file.cursor++] = group;
        rows[file.cursor++] = index;
      }
    }
  }

  isFileNeeded(fileId: number, isInUse: PayloadUse): boolean {
    return this.#needed(fileId, isInUse).next().done !== true;
  }

  /** Whether a log has the entry of a payload in the file. It trusts no earlier answer. */
  hasEntryIn(fileId: number): boolean {
    const rows = this.#files.get(fileId)?.rows ?? [];
    for (let at = 0; at < rows.length; at += 2) {
      const [entries, index] = [this.#groups.get(rows[at] as number), rows[at + 1] as number];
      if (entries !== undefined && index >= entries.firstIndex && entries.payloads.get(index)?.fileId === fileId) return true;
    }
    return false;
  }

  /** `placedUpTo` gives no more rows than this. It looks at none of them. */
  countUpTo(fileId: number): number {
    let count = 0;
    for (const { placedFileId, rows, cursor } of this.#files.values()) if (placedFileId <= fileId) count += (rows.length - cursor) / 2;
    return count;
  }

  /**
   * Group and index of what is needed of the file; null when it is more than `bytesMax`, or not all
   * was compacted.
   */
  movable(fileId: number, isInUse: PayloadUse, bytesMax: number): readonly (readonly [GroupId, number])[] | null {
    const found: [GroupId, number][] = [];
    let sizeBytes = 0;
    for (const [group, index] of this.#needed(fileId, isInUse)) {
      const { payloads, firstIndex } = this.#groups.get(group) as GroupEntries;
      sizeBytes += payloads.sizeAt(payloads.rowOf(index));
      if (sizeBytes > bytesMax || index >= firstIndex) return null;
      found.push([group, index]);
    }
    return found;
  }

  /**
   * Files whose payloads a start finds only by what was written up to `fileId`, with what is needed
   * of them.
   */
  *placedUpTo(fileId: number, isInUse: PayloadUse): Generator<{ readonly fileId: number; readonly rows: readonly number[] }> {
    for (const [id, file] of this.#files) {
      if (file.placedFileId > fileId) continue;
      const rows: number[] = [];
      for (const [group, index] of this.#needed(id, isInUse)) rows.push(group, index);
      yield { fileId: id, rows };
    }
  }

  /** A start finds them in this file now. */
  placedAgain(fileIds: readonly number[], placedFileId: number): void {
    for (const fileId of fileIds) {
      const file = this.#files.get(fileId);
      if (file !== undefined) file.placedFileId = placedFileId;
    }
  }

  /** The file is gone, and what it held with it. */
  delete(fileId: number): void {
    const spans = new Map<GroupId, readonly [first: number, last: number]>();
    const rows = this.#files.get(fileId)?.rows ?? [];
    for (let at = 0; at < rows.length; at += 2) {
      const [group, index] = [rows[at] as number, rows[at + 1] as number];
      const [first, last] = spans.get(group) ?? [index, index];
      spans.set(group, [Math.min(first, index), Math.max(last, index)]);
    }
    for (const [group, span] of spans) this.#groups.get(group)?.payloads.deleteFile(fileId, ...span);
    this.#files.delete(fileId);
  }
}
