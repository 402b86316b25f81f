/**
 * The command of a log entry as bytes: who asked for what. Version 2.
 *
 * | version u8 | seqCount varint | clientId 16 | seq varint | command … |      (clientId and seq only when seqCount is not 0)
 *
 * A bundle has several of them: | 3 u8 | entry of version 2, length first | payloadOffset varint | …
 */
import { assert, ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { Entry, Outcome } from "@cfs/namespace";
import { decodeCommand, writeCommand } from "@cfs/namespace";

const entryVersion = 2;
const bundleVersion = 3;
/** One for the process: encoding is synchronous. */
const shared = new ByteWriter(1024);

/** Entries of one client come in long runs, so the last conversion of its id is kept. */
let last = { id: "0".repeat(32) as ClientId, bytes: Buffer.alloc(16) };

function bytesOf(id: ClientId): Uint8Array {
  if (id !== last.id) last = { id, bytes: Buffer.from(id, "hex") };
  return last.bytes;
}

function clientIdOf(bytes: Uint8Array): ClientId {
  if (last.bytes.equals(bytes)) return last.id;
  const own = Buffer.from(bytes);
  last = { id: own.toString("hex") as ClientId, bytes: own };
  return last.id;
}

/** The bytes are borrowed until the next call. */
export function encodeEntry(entry: Entry): Uint8Array {
  const writer = shared.begin().u8(entryVersion).varint(entry.seqCount);
  if (entry.clientId !== null) writer.raw(bytesOf(entry.clientId)).varint(entry.seq);
  writeCommand(writer, entry.command);
  return writer.lend();
}

/** Its memory serves the next bundle of any shard, so that idle shards keep none. */
let spare: ByteWriter | null = null;

export class BundleWriter {
  #writer: ByteWriter | null = null;

  get sizeBytes(): number {
    return this.#writer?.length ?? 0;
  }

  add(entry: Uint8Array, payloadOffsetBytes: number): void {
    if (this.#writer === null) {
      this.#writer = (spare ?? new ByteWriter(1024)).begin().u8(bundleVersion);
      spare = null;
    }
    this.#writer.bytes(entry).varint(payloadOffsetBytes);
  }

  /** The bytes are borrowed until the next `add` to any bundle. */
  end(): Uint8Array {
    assert(this.#writer !== null, "a bundle has a command");
    spare = this.#writer;
    this.#writer = null;
    return spare.lend();
  }
}

/** The outcome of a log entry with several commands. */
export interface BundleOutcome extends Outcome {
  readonly each?: readonly Outcome[];
}

/** One for each of `decodeEntries`. */
export function outcomesOf(outcome: BundleOutcome): readonly Outcome[] {
  return outcome.each ?? [outcome];
}

/** The commands of a log entry, in their order. */
export function decodeEntries(bytes: Uint8Array): Entry[] {
  if (bytes[0] !== bundleVersion) return [decodeEntry(bytes, 0)];
  const reader = new ByteReader(bytes.subarray(1), "bundle");
  const entries = [decodeEntry(reader.bytes(), reader.varint())];
  while (reader.remaining > 0) entries.push(decodeEntry(reader.bytes(), reader.varint()));
  return entries;
}

function decodeEntry(bytes: Uint8Array, payloadOffsetBytes: number): Entry {
  const reader = new ByteReader(bytes, "log entry");
  const version = reader.u8();
  if (version !== entryVersion)
    throw new CfsError("CORRUPT", `log entry of version ${version}; this program knows version ${entryVersion}`);
  const seqCount = reader.varint();
  const clientId = seqCount > 0 ? clientIdOf(reader.raw(16)) : null;
  const seq = seqCount > 0 ? reader.varint() : 0;
  if (seqCount > seq) throw new CfsError("CORRUPT", `log entry ${seq} of a session stands for ${seqCount} commands`);
  return { clientId, seq, seqCount, command: decodeCommand(reader.raw(reader.remaining)), payloadOffsetBytes };
}
