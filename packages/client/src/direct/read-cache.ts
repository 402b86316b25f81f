/**
 * Keeps the results of small reads, for a gateway, which has no kernel to do so.
 *
 * Invariant: bytes are used only with the version of the file for which they were asked, as plans
 * are (plan-cache.ts).
 */
import type { Awaitable, DataReader, FileVersion, ReadResult, VfsWait } from "@cfs/vfs";

interface Kept {
  readonly version: FileVersion;
  readonly seq: number;
  readonly result: ReadResult;
}

/** Longer reads belong to streams, which would push everything else out. */
const readBytesMax = 64 << 10;
/** With the record of the file, which the vfs may have dropped. */
const overheadBytes = 1024;
const release = (): void => undefined;

export class ReadCache implements DataReader {
  readonly #reader: DataReader;
  readonly #bytesMax: number;
  readonly #session: { readonly welcomeCount: number };
  /** When the newer half is full, the older one goes. */
  #newer: Map<string, Kept> = new Map();
  #older: Map<string, Kept> = new Map();
  #newerBytes = 0;

  constructor(reader: DataReader, bytesMax: number, session: { readonly welcomeCount: number }) {
    this.#session = session;
    this.#reader = reader;
    this.#bytesMax = bytesMax;
  }

  read(version: FileVersion, offsetBytes: number, lengthBytes: number, wait?: VfsWait, handle?: number): Awaitable<ReadResult> {
    if (lengthBytes > readBytesMax) return this.#reader.read(version, offsetBytes, lengthBytes, wait, handle);
    const { ino, seq } = version;
    // The servers may have been restored. A cache on a disk would store old bytes under new names.
    const key = `${this.#session.welcomeCount} ${ino} ${offsetBytes} ${lengthBytes}`;
    const kept = this.#newer.get(key) ?? this.#older.get(key);
    if (kept?.version === version && kept.seq === seq) return kept.result;
    return Promise.resolve(this.#reader.read(version, offsetBytes, lengthBytes, wait, handle)).then((read) => {
      if (read.lengthBytes === lengthBytes && version.seq === seq) this.#keep(key, { version, seq, result: copyOf(read) });
      return read;
    });
  }

  #keep(key: string, kept: Kept): void {
    const costBytes = kept.result.lengthBytes + overheadBytes;
    if (this.#newerBytes + costBytes > this.#bytesMax / 2) {
      this.#older = this.#newer;
      this.#newer = new Map();
      this.#newerBytes = 0;
    }
    this.#newer.set(key, kept);
    this.#newerBytes += costBytes;
  }
}

function copyOf({ parts, lengthBytes }: ReadResult): ReadResult {
  const bytes = new Uint8Array(lengthBytes);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return { lengthBytes, parts: [bytes], release };
}
