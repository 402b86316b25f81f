/** What one write of the journal carries, from its first record until all copies have it. */
import type { Span } from "@cfs/core";
import type { FileCopy, LogFile } from "./journal-file.ts";
import type { TailChunk } from "./journal-tail.ts";

export interface Frame {
  readonly file: LogFile;
  readonly chunk: TailChunk;
  /** Place in the chunk and in the file. */
  readonly chunkBegin: number;
  readonly offsetBytes: number;
  sizeBytes: number;
  lastIndex: number;
  submittedMs: number;
  /** Copies that are still being written; null before the frame is submitted. */
  outstanding: Set<FileCopy> | null;
  doneCount: number;
  /** Of the sampled calls that wait for it. */
  spans: Set<Span> | null;
}

/** An empty frame at the ends of file and chunk. It pins the chunk. */
export function beginFrame(file: LogFile, chunk: TailChunk): Frame {
  chunk.pinCount++;
  return {
    file,
    chunk,
    chunkBegin: chunk.usedBytes,
    offsetBytes: file.endBytes,
    sizeBytes: 0,
    lastIndex: 0,
    submittedMs: 0,
    outstanding: null,
    doneCount: 0,
    spans: null,
  };
}
