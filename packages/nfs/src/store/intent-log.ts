/**
 * Makes small commands durable with one write, long before a checkpoint contains them. The file is
 * a ring whose blocks all exist, so a write changes nothing else on the disk. Only a start after a
 * crash reads it.
 *
 * Invariant: a frame begins only when all commands before it are durable, in a frame or in a
 * checkpoint. So a gap before a whole frame is damage, and never an interrupted write.
 * A frame is overwritten only when a durable checkpoint contains its commands.
 */
import { randomBytes } from "node:crypto";
import { dirname } from "node:path";
import { CfsError, Fifo } from "@cfs/core";
import { crc32c } from "@cfs/native";
import type { Io, IoFile } from "@cfs/storage";
import { decodeFrame, encodeFrame, nonceBytes } from "./log-format.ts";
import type { LogEntry, LogMark } from "./log-format.ts";

/** More data goes to its pack at once, and is not written twice. */
export const frameBytesMax: number = 512 << 10;
const blockBytes = 4096;

export interface LogPlace {
  readonly io: Io;
  readonly path: string;
  /** A multiple of `frameBytesMax`. */
  readonly sizeBytes: number;
}

export class IntentLog {
  readonly nonce: Uint8Array = randomBytes(nonceBytes);
  readonly #place: LogPlace;
  readonly #file: IoFile;
  readonly #memory: Buffer;
  /** The frames that a start would need. Positions count on at the end of the file. */
  readonly #needed = new Fifo<{ readonly position: number; readonly lastSeq: number }>();
  #position = 0;

  private constructor(place: LogPlace, file: IoFile) {
    const { buffer, byteOffset } = place.io.pool.takeZeroed(frameBytesMax);
    this.#place = place;
    this.#file = file;
    this.#memory = Buffer.from(buffer, byteOffset, frameBytesMax);
  }

  /** Nothing in the file may be needed any more. It is closed together with its `Io`. */
  static async open(place: LogPlace): Promise<IntentLog> {
    const { io, path, sizeBytes } = place;
    const file = await io.open(path, { direct: true, dataSync: true, create: true, exclusive: false, readOnly: false });
    const log = new IntentLog(place, file);
    try {
      // On ext4 and XFS, this also waits for a direct write that a killed gateway has left.
      await io
        .allocate(file, 0, blockBytes)
        .catch((reason: unknown) => CfsError.from(reason).code === "NOT_SUPPORTED" || Promise.reject(reason));
      if (file.sizeBytes < sizeBytes) await io.write(file, new Array<Buffer>(sizeBytes / frameBytesMax).fill(log.#memory), 0);
    } catch (reason) {
      await io.truncate(file, 0);
      throw reason;
    }
    await io.syncData(file);
    await io.syncDirectory(dirname(path));
    return log;
  }

  /** Returns the commands after the mark, in order. An operator may have emptied the file. */
  static async read({ io, path, sizeBytes }: LogPlace, mark: LogMark): Promise<LogEntry[]> {
    const file = await io.open(path, { direct: false, dataSync: false, create: false, exclusive: false, readOnly: true });
    const bytes = Buffer.alloc(sizeBytes);
    const readBytes = await io.read(file, bytes, 0);
    await io.close(file);
    if (readBytes > 0 && readBytes < sizeBytes) throw new CfsError("CORRUPT", `it has only ${readBytes} of ${sizeBytes} bytes`);
    const entries: LogEntry[] = [];
    for (let at = 0; at < readBytes; at += blockBytes)
      for (const entry of decodeFrame(mark.nonce, bytes.subarray(at), crc32c)) if (entry.seq > mark.seq) entries.push(entry);
    const gap = entries.sort((a, b) => a.seq - b.seq).findIndex(({ seq }, index) => seq !== mark.seq + 1 + index);
    if (gap >= 0) throw new CfsError("CORRUPT", `the frame with command ${mark.seq + 1 + gap} is damaged`);
    return entries;
  }

  /** Resolves when the entries are durable. Null if they do not fit. One write runs at a time. */
  append(entries: Iterable<LogEntry>, lastSeq: number): Promise<void> | null {
    const { io, sizeBytes } = this.#place;
    const usedBytes = encodeFrame(this.nonce, entries, this.#memory, crc32c);
    if (usedBytes === null) return null;
    const lengthBytes = Math.ceil(usedBytes / blockBytes) * blockBytes;
    const leftBytes = sizeBytes - (this.#position % sizeBytes);
    const position = this.#position + (lengthBytes > leftBytes ? leftBytes : 0);
    if (position + lengthBytes - (this.#needed.first?.position ?? position) > sizeBytes) return null;
    this.#needed.push({ position, lastSeq });
    this.#position = position + lengthBytes;
    return io.write(this.#file, [this.#memory.subarray(0, lengthBytes)], position % sizeBytes);
  }

  get isHalfFull(): boolean {
    return 2 * (this.#position - (this.#needed.first?.position ?? this.#position)) > this.#place.sizeBytes;
  }

  /** A durable checkpoint contains the commands up to this one. */
  release(seq: number): void {
    while ((this.#needed.first?.lastSeq ?? Infinity) <= seq) this.#needed.shift();
  }
}
