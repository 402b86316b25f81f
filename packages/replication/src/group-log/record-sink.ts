/**
 * Turns what groups want written into records of the journal: small things share the head of one
 * record, a payload is the payload of its own.
 *
 * Order within a group: hard state, snapshot, then each entry with its payload before it, then
 * payloads of entries that are in the log, then the hard state again when its commit index speaks
 * of any of these. Any prefix of the records is a log that could have been, and never has an entry
 * without the payload that came with it; so an append of several records that a crash cuts short
 * does no harm.
 */
import { assert, ByteWriter } from "@cfs/core";
import type { CfsError } from "@cfs/core";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupUpdate, Payload } from "../group-log.ts";
import { recordOverheadBytes, writeEntry, writeHardState, writePayloadHead, writeRemoved, writeSnapshot } from "../group-record-format.ts";

import { headBytesMax, recordHeaderBytes } from "@cfs/storage";
import type { Journal } from "@cfs/storage";

/** Where the records of one append went. */
export interface Written {
  /** Of the first one; 0 before. */
  fileId: number;
  /** Of each payload: group, index, term, fileId, offsetBytes, sizeBytes. */
  readonly payloads: number[];
}

/** One append, from the call until it is durable. */
export interface Append extends Written {
  readonly updates: readonly GroupUpdate[];
  readonly signal: AbortSignal | null;
  readonly resolve: () => void;
  readonly reject: (reason: CfsError) => void;
  /** Index of its last record in the journal; beyond all while not every record is there. */
  lastIndex: number;
}

interface HeldRecord {
  readonly head: Uint8Array;
  readonly payload: readonly Uint8Array[];
  readonly written: Written;
  readonly of: readonly number[];
}

const noPayload: readonly Uint8Array[] = Object.freeze([]);
/**
 * A payload's record begins with what came before it only when that is short: who reads the payload
 * reads the head too.
 */
const sharedHeadBytes = 256;

export class RecordSink {
  readonly #journal: Journal;
  readonly #headMax: number;
  /** The longest data or payload that fits a record. */
  readonly dataBytesMax: number;
  readonly writer: ByteWriter = new ByteWriter(1 << 16);
  /** Records that found no memory; what comes later queues behind them. */
  #held: HeldRecord[] = [];

  constructor(journal: Journal, chunkBytes: number) {
    this.#journal = journal;
    this.#headMax = Math.min(headBytesMax, chunkBytes - recordHeaderBytes);
    this.dataBytesMax = this.#headMax - sharedHeadBytes - 2 * recordOverheadBytes;
  }

  /** Everything that was put is in the journal. */
  get isDrained(): boolean {
    return this.#held.length === 0;
  }

  /** Gives the journal what it had no memory for, as far as it has now. */
  drain(): void {
    let count = 0;
    for (const { head, payload, written, of } of this.#held) {
      if (!this.#journal.hasRoom) break;
      this.#append(head, payload, written, of);
      count++;
    }
    this.#held.splice(0, count);
  }

  #append(head: Uint8Array, payload: readonly Uint8Array[], written: Written, of: readonly number[]): void {
    const { fileId, recordOffsetBytes } = this.#journal.append(head, payload);
    if (written.fileId === 0) written.fileId = fileId;
    const [bytes] = payload;
    if (bytes === undefined) return;
    written.payloads.push(of[0] as number, of[1] as number, of[2] as number, fileId, recordOffsetBytes, bytes.length);
  }

  /** Ends a record with what is in the writer. */
  flush(written: Written, payload: readonly Uint8Array[] = noPayload, of: readonly number[] = []): void {
    if (this.writer.length === 0) return;
    if (this.isDrained && this.#journal.hasRoom) this.#append(this.writer.lend(), payload, written, of);
    else this.#held.push({ head: this.writer.take(), payload, written, of });
  }

  /** Makes place for so many more bytes in the head. */
  reserve(sizeBytes: number, written: Written): void {
    assert(sizeBytes <= this.#headMax, "what is written fits a record of the log");
    if (this.writer.length + sizeBytes > this.#headMax) this.flush(written);
  }

  /** `held`: what is durable of the group, of which nothing is on its way. */
  put(update: GroupUpdate, held: GroupEntries | undefined, written: Written): void {
    const { group, snapshot, hardState } = update;
    if (update.isRemoved) {
      // One record of the journal takes the removal and the new beginning.
      this.reserve(appendBytesMax([update]) - appendBytesMax([]), written);
      writeRemoved(this.writer, group);
      if (snapshot === null) return;
    }
    const commit = hardState === null ? 0 : Math.min(hardState.commit, commitBefore(update, held));
    this.reserve(2 * recordOverheadBytes, written);
    if (hardState !== null) writeHardState(this.writer, group, commit === hardState.commit ? hardState : { ...hardState, commit });
    if (snapshot !== null && isNews(update, held)) {
      const { voters, votersOutgoing, learners, learnersNext } = snapshot.meta.configuration;
      const nodeCount = voters.length + votersOutgoing.length + learners.length + learnersNext.length;
      this.reserve(recordOverheadBytes + 8 * nodeCount, written);
      writeSnapshot(this.writer, group, snapshot.meta, snapshot.how === "installed" ? snapshot.meta.index + 1 : null);
    }
    if (update.payloads.length === 0) for (const entry of update.entries) this.#putEntry(group, entry, written);
    else this.#putWithPayloads(update, written);
    if (hardState !== null && hardState.commit > commit) {
      this.reserve(recordOverheadBytes, written);
      writeHardState(this.writer, group, hardState);
    }
  }

  #putEntry(group: number, entry: GroupUpdate["entries"][number], written: Written): void {
    this.reserve(recordOverheadBytes + entry.data.length, written);
    writeEntry(this.writer, group, entry, false);
  }

  #putWithPayloads({ group, entries, payloads }: GroupUpdate, written: Written): void {
    const waiting = new Map<number, Payload>();
    for (const payload of payloads) waiting.set(payload.index, payload);
    for (const entry of entries) {
      const payload = waiting.get(entry.index);
      if (payload === undefined) {
        this.#putEntry(group, entry, written);
        continue;
      }
      waiting.delete(entry.index);
      const fits = payload.bytes.length + entry.data.length + sharedHeadBytes + 2 * recordOverheadBytes <= this.#headMax;
      this.#putPayload(group, payload, fits ? entry : null, written);
      if (!fits) this.#putEntry(group, entry, written);
    }
    for (const payload of waiting.values()) this.#putPayload(group, payload, null, written);
  }

  /** With its entry in the same record, where both fit. */
  #putPayload(group: number, { index, term, bytes }: Payload, entry: GroupUpdate["entries"][number] | null, written: Written): void {
    assert(bytes.length <= this.dataBytesMax, "a payload fits a record of the log");
    if (this.writer.length > sharedHeadBytes) this.flush(written);
    writePayloadHead(this.writer, group, index, term);
    if (entry !== null) writeEntry(this.writer, group, entry, false);
    this.flush(written, [bytes], [group, index, term]);
  }
}

/** A snapshot that was overtaken while its append waited says nothing new. */
export function isNews({ snapshot }: GroupUpdate, held: GroupEntries | undefined): boolean {
  return snapshot !== null && (snapshot.how === "installed" || snapshot.meta.index > (held?.snapshot.index ?? -1));
}

/**
 * The commit index may speak of the entries or the snapshot that come with it. Where a crash cuts
 * the write before those, others may stand in their place, of a leader that lost: so what is said
 * first goes only as far as what the log holds already and keeps.
 */
function commitBefore({ snapshot, entries }: GroupUpdate, held: GroupEntries | undefined): number {
  if (snapshot?.how === "installed") return held?.hardState.commit ?? 0;
  const first = entries[0];
  return first === undefined ? Number.MAX_SAFE_INTEGER : first.index - 1;
}

/** What an append takes of a file at most. */
export function appendBytesMax(updates: readonly GroupUpdate[]): number {
  let sizeBytes = 4096;
  for (const { entries, payloads, snapshot } of updates) {
    sizeBytes += 4 * recordOverheadBytes + (snapshot === null ? 0 : 8 * snapshot.meta.configuration.voters.length + 1024);
    for (const entry of entries) sizeBytes += entryBytesMax(entry);
    for (const payload of payloads) sizeBytes += payloadBytesMax(payload);
  }
  return sizeBytes;
}

export function entryBytesMax({ data }: GroupUpdate["entries"][number]): number {
  return recordOverheadBytes + data.length;
}

export function payloadBytesMax({ bytes }: Payload): number {
  return recordHeaderBytes + recordOverheadBytes + bytes.length;
}
