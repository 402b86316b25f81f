/**
 * Writes again what a start needs of old files, so that the log can begin behind them: hard states,
 * snapshots and entries of groups that stand still, and where payloads lie that are still needed.
 * Payloads themselves stay where they are.
 *
 * Invariant: a group is written again only while nothing of it is on its way, for a copy must not
 * come behind something newer than itself. A busy group has such a moment whenever its append is
 * done.
 */
import { slicesOf } from "@cfs/core";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupId, PayloadUse } from "../group-log.ts";
import { recordOverheadBytes, writeEntry, writeHardState, writePlaced, writeSnapshot } from "../group-record-format.ts";
import type { PlacedPayload } from "../group-record-format.ts";

import type { PayloadFiles } from "./payload-files.ts";
import type { RecordSink, Written } from "./record-sink.ts";

export interface RelocationParts {
  readonly groups: ReadonlyMap<GroupId, GroupEntries>;
  readonly payloads: PayloadFiles;
  readonly sink: RecordSink;
  /** Something of the group is on its way. */
  readonly isBusy: (group: GroupId) => boolean;
}

const rowsPerRecord = 256;
/** Of one row of `placed`, about. */
export const rowBytes = 14;

export class Relocation {
  readonly #parts: RelocationParts;
  readonly #upToFileId: number;
  /** What each group has to say: payloads by file. */
  readonly #left: Map<GroupId, Map<number, number[]>> = new Map();
  readonly #placedFileIds: number[] = [];
  /** The log can go on to another file between two steps. A start needs the places of all steps. */
  #firstFileId: number | null = null;
  /** What it takes, about. */
  costBytes = 0;

  private constructor(parts: RelocationParts, upToFileId: number) {
    this.#parts = parts;
    this.#upToFileId = upToFileId;
  }

  /** Returns null as soon as the cost is too high, because a log can have a million payloads. */
  static plan(parts: RelocationParts, upToFileId: number, isInUse: PayloadUse, isWorth: (costBytes: number) => boolean): Relocation | null {
    const plan = new Relocation(parts, upToFileId);
    for (const [group, entries] of parts.groups) {
      const head = entries.hasHeadUpTo(upToFileId) ? 4 * recordOverheadBytes : 0;
      let entryBytes = 0;
      for (const { data } of entries.entriesUpTo(upToFileId)) entryBytes += recordOverheadBytes + data.length;
      if (head + entryBytes > 0) plan.#left.set(group, new Map());
      plan.costBytes += head + entryBytes;
    }
    if (!isWorth(plan.costBytes)) return null;
    for (const { fileId, rows } of parts.payloads.placedUpTo(upToFileId, isInUse)) {
      plan.costBytes += rows.length * (rowBytes / 2);
      if (!isWorth(plan.costBytes)) return null;
      plan.#placedFileIds.push(fileId);
      for (let at = 0; at < rows.length; at += 2) plan.#place(fileId, rows[at] as number, rows[at + 1] as number);
    }
    return plan;
  }

  #place(fileId: number, group: GroupId, index: number): void {
    const files = this.#left.get(group) ?? new Map<number, number[]>();
    this.#left.set(group, files);
    const indexes = files.get(fileId);
    if (indexes === undefined) files.set(fileId, [index]);
    else indexes.push(index);
  }

  /**
   * Writes what can be written now, behind the records that are there already; true when that was
   * all.
   */
  step(currentFileId: number): boolean {
    const { sink, isBusy, groups, payloads } = this.#parts;
    this.#firstFileId ??= currentFileId;
    for (const [group, files] of this.#left) {
      if (!sink.isDrained) return false;
      if (isBusy(group)) continue;
      const entries = groups.get(group);
      if (entries !== undefined) this.#write(group, entries, files, currentFileId);
      this.#left.delete(group);
    }
    if (this.#left.size > 0) return false;
    payloads.placedAgain(this.#placedFileIds, this.#firstFileId);
    return true;
  }

  #write(group: GroupId, entries: GroupEntries, files: ReadonlyMap<number, readonly number[]>, currentFileId: number): void {
    const { sink } = this.#parts;
    const { writer } = sink;
    const written: Written = { fileId: 0, payloads: [] };
    if (entries.hasHeadUpTo(this.#upToFileId)) {
      const { voters, votersOutgoing, learners, learnersNext } = entries.configuration;
      sink.reserve(2 * recordOverheadBytes + 8 * (voters.length + votersOutgoing.length + learners.length + learnersNext.length), written);
      writeHardState(writer, group, entries.hardState);
      writeSnapshot(writer, group, entries.snapshot, null);
      entries.moveHead(currentFileId);
    }
    for (const entry of entries.entriesUpTo(this.#upToFileId)) {
      sink.reserve(recordOverheadBytes + entry.data.length, written);
      writeEntry(writer, group, entry, true);
      entries.move(entry.index, currentFileId);
    }
    for (const [fileId, indexes] of files) {
      const placed = indexes.flatMap((index) => placeOf(entries, fileId, index));
      for (const rows of slicesOf(placed, rowsPerRecord)) {
        sink.reserve(recordOverheadBytes + rows.length * rowBytes * 2, written);
        writePlaced(writer, group, fileId, rows);
      }
    }
    sink.flush(written);
  }
}

/** Nothing when it was cut off, or lies elsewhere now. */
function placeOf({ payloads }: GroupEntries, fileId: number, index: number): PlacedPayload[] {
  const row = payloads.rowOf(index);
  if (row === -1 || payloads.fileIdAt(row) !== fileId) return [];
  return [{ index, term: payloads.termAt(row), offsetBytes: payloads.offsetAt(row), sizeBytes: payloads.sizeAt(row) }];
}
