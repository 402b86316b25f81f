/**
 * Which payloads each file of the log holds, and whether any of them is still needed.
 *
 * A payload is needed while its entry is in the log, and then as long as the state of the group
 * uses it. Neither comes back, so a file remembers how far its list was found to be of no use, and
 * most questions are answered by one look.
 */
import { CfsError } from "@cfs/core";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupId, PayloadUse } from "../group-log.ts";

interface FilePayloads {
  /** Group and index of each, in the order of the file. */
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

  constructor(groups: ReadonlyMap<GroupId, GroupEntries>) {
    this.#groups = groups;
  }

  add(fileId: number, group: GroupId, index: number, placedFileId: number = fileId): void {
    const file = this.#files.get(fileId);
    if (file === undefined) this.#files.set(fileId, { rows: [group, index], cursor: 0, placedFileId });
    else file.rows.push(group, index);
  }

  #isNeeded(fileId: number, group: GroupId, index: number, isInUse: PayloadUse): boolean {
    const entries = this.#groups.get(group);
    if (entries === undefined) return false;
    const row = entries.payloads.rowOf(index);
    return row !== -1 && entries.payloads.fileIdAt(row) === fileId && (index >= entries.firstIndex || isInUse(group, index));
  }

  isFileNeeded(fileId: number, isInUse: PayloadUse): boolean {
    const file = this.#files.get(fileId);
    if (file === undefined) return false;
    const { rows } = file;
    while (file.cursor < rows.length && !this.#isNeeded(fileId, rows[file.cursor] as number, rows[file.cursor + 1] as number, isInUse))
      file.cursor += 2;
    return file.cursor < rows.length;
  }

  /**
   * Group and index of what is needed of the file; null when it is more than `bytesMax`, or not all
   * was compacted.
   */
  movable(fileId: number, isInUse: PayloadUse, bytesMax: number): readonly (readonly [GroupId, number])[] | null {
    const { rows, cursor } = this.#files.get(fileId) ?? { rows: [], cursor: 0 };
    const found: [GroupId, number][] = [];
    let sizeBytes = 0;
    for (let at = cursor; at < rows.length; at += 2) {
      const [group, index] = [rows[at] as number, rows[at + 1] as number];
      if (!this.#isNeeded(fileId, group, index, isInUse)) continue;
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
      for (let at = file.cursor; at < file.rows.length; at += 2) {
        const [group, index] = [file.rows[at] as number, file.rows[at + 1] as number];
        if (this.#isNeeded(id, group, index, isInUse)) rows.push(group, index);
      }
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
    const groups = new Set<GroupId>();
    const rows = this.#files.get(fileId)?.rows ?? [];
    for (let at = 0; at < rows.length; at += 2) groups.add(rows[at] as number);
    for (const group of groups) this.#groups.get(group)?.payloads.deleteFile(fileId);
    this.#files.delete(fileId);
  }
}
