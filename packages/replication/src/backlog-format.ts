/**
 * A file of the backlog: runs of entries that follow each other. Version 1.
 *
 *     | checksum u32 | bodyBytes u32 | body | zeros up to a whole sector | …
 *     body: | version u8 | prevTerm varint | entries, as in group-record-format.ts |
 *
 * Invariant: decoding never throws. It ends before the first run that is damaged or out of place.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { decodeGroupRecords, recordOverheadBytes, writeEntry } from "./group-record-format.ts";
import type { Entry } from "./group-types.ts";

/** Consecutive entries that are committed. */
export interface Run {
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
}

export type Checksum = (bytes: Uint8Array) => number;

const version = 1;
const headBytes = 8;
/** An encrypted drive takes only whole ones. */
const sectorBytes = 512;

const spanOf = (bodyBytes: number): number => Math.ceil((headBytes + bodyBytes) / sectorBytes) * sectorBytes;

export function endOf({ prevIndex, entries }: Run): number {
  return prevIndex + entries.length;
}

export function continues(run: Run, prevIndex: number): boolean {
  return run.prevIndex <= prevIndex && prevIndex < endOf(run);
}

export function encodeRun(group: number, { prevTerm, entries }: Run, checksum: Checksum): Buffer {
  const writer = new ByteWriter(entries.reduce((sum, { data }) => sum + recordOverheadBytes + data.length, recordOverheadBytes));
  writer.u8(version).varint(prevTerm);
  for (const entry of entries) writeEntry(writer, group, entry, false);
  const body = writer.lend();
  const bytes = Buffer.alloc(spanOf(body.length));
  bytes.writeUInt32LE(checksum(body), 0);
  bytes.writeUInt32LE(body.length, 4);
  bytes.set(body, headBytes);
  return bytes;
}

/** Joins the runs of a file that begins behind `prevIndex`. */
export function decodeRuns(group: number, prevIndex: number, bytes: Buffer, checksum: Checksum): Run {
  const run = { prevIndex, prevTerm: 0, entries: [] as Entry[] };
  for (let at = 0; at + headBytes <= bytes.length;) {
    const body = bytes.subarray(at + headBytes, at + headBytes + bytes.readUInt32LE(at + 4));
    const next = body[0] === version && checksum(body) === bytes.readUInt32LE(at) ? decodeBody(group, endOf(run), body) : null;
    if (next === null || (at > 0 && next.prevTerm !== run.entries.at(-1)?.term)) break;
    if (at === 0) run.prevTerm = next.prevTerm;
    for (const entry of next.entries) run.entries.push(entry);
    at += spanOf(body.length);
  }
  return run;
}

function decodeBody(group: number, prevIndex: number, body: Uint8Array): Run | null {
  try {
    const reader = new ByteReader(body.subarray(1), "run of the backlog");
    const run = { prevIndex, prevTerm: reader.varint(), entries: [] as Entry[] };
    decodeGroupRecords(reader.raw(reader.remaining), (record) => {
      if (record.type !== "entry" || record.group !== group || record.entry.index !== endOf(run) + 1)
        throw new CfsError("CORRUPT", "a run of the backlog is out of place");
      run.entries.push(record.entry);
    });
    return run;
  } catch (reason) {
    if (reason instanceof CfsError && reason.code === "CORRUPT") return null;
    throw reason;
  }
}
