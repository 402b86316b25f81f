/**
 * A file of entries that only grows. Each entry is JSON, and can have data behind it.
 *
 *     file:   | "cfs-wal1" | salt 4 | whole bytes 6 | crc 4 | entry | entry | …
 *     entry:  | "NTRY" | crc 4 | JSON bytes 4 | data bytes 4 | synced bytes 6 | JSON | data |
 *
 * A crash can tear what was not synced, and `open` cuts that off. Each entry says how much of the
 * file was synced before it. So `open` recognises damage to synced entries, and refuses to go on.
 * The checksums begin with the salt, so that data of a client never passes for an entry.
 */
import { crc32 } from "node:zlib";
import { CfsError, FrameLog } from "@cfs/core";
import type { Random } from "@cfs/core";
import type { Io, IoFile, OpenOptions } from "@cfs/storage";

export const openExisting: OpenOptions = { direct: false, dataSync: false, create: false, exclusive: false, readOnly: false };

export const logFormat = 1;
const fileMagic = `cfs-wal${logFormat}`;
const entryMagic = "NTRY";
const headerBytes = 22;
const readBytesMax = 64 << 20;
const noData = new Uint8Array(0);

function framesOf(salt: number): FrameLog {
  const checksum = (bytes: Uint8Array, more?: Uint8Array): number =>
    more === undefined ? crc32(bytes, salt) : crc32(more, crc32(bytes, salt));
  return new FrameLog({ mark: Buffer.from(entryMagic), partCount: 2, fieldBytes: 6, checksum });
}

function wasSynced(bytes: Buffer, position: number, frames: FrameLog): boolean {
  for (let at = position; at !== -1; at = bytes.indexOf(entryMagic, at + 1)) {
    if ((frames.first(bytes.subarray(at))?.readUIntLE(frames.fieldsAt, 6) ?? 0) > position) return true;
  }
  return position < bytes.readUIntLE(12, 6);
}

function damaged(path: string, at: number): CfsError {
  return new CfsError("CORRUPT", `${path} is damaged at byte ${at}`, {
    details: { next: "check the disk, and restore the directory from a backup; volumes in S3 open in an empty directory with --take-over" },
  });
}

export class WriteAheadLog<Entry> {
  readonly path: string;
  readonly #io: Io;
  readonly #file: IoFile;
  readonly #salt: number;
  readonly #frames: FrameLog;
  #sizeBytes = headerBytes;
  #syncedBytes = 0;
  /** After a failed sync the kernel has dropped the pages, and the next sync would succeed. */
  #failure: CfsError | null = null;

  private constructor(io: Io, path: string, file: IoFile, salt: number) {
    this.path = path;
    this.#io = io;
    this.#file = file;
    this.#salt = salt;
    this.#frames = framesOf(salt);
  }

  /** The log appears with all `entries` or not at all. It replaces an older one. */
  static async create<Entry>(
    { io, random }: { io: Io; random: Random },
    path: string,
    entries: readonly Entry[],
  ): Promise<WriteAheadLog<Entry>> {
    const file = await io.open(`${path}.new`, { ...openExisting, create: true });
    const log = new WriteAheadLog<Entry>(io, path, file, Buffer.from(random.bytes(new Uint8Array(4))).readUInt32LE());
    try {
      await io.truncate(file, 0);
      for (const entry of entries) await log.append(entry);
      await log.#writeHeader(log.#sizeBytes);
      await log.sync();
      await io.rename(file.path, path);
      return log;
    } catch (reason) {
      await log.close();
      throw reason;
    }
  }

  static async open<Entry>(
    io: Io,
    path: string,
    replay: (entry: Entry, log: WriteAheadLog<Entry>, dataAt: number) => void,
  ): Promise<WriteAheadLog<Entry>> {
    const file = await io.open(path, openExisting);
    try {
      const bytes = Buffer.alloc(Math.max(headerBytes, file.sizeBytes));
      for (let at = 0; at < bytes.length; at += readBytesMax) await io.read(file, bytes.subarray(at, at + readBytesMax), at);
      if (bytes.toString("latin1", 0, 8) !== fileMagic || crc32(bytes.subarray(0, 18)) !== bytes.readUInt32LE(18)) throw damaged(path, 0);
      const salt = bytes.readUInt32LE(8);
      const log = new WriteAheadLog<Entry>(io, path, file, salt);
      const frames = log.#frames;
      for (let frame = frames.first(bytes.subarray(headerBytes)); frame !== null; frame = frames.first(bytes.subarray(log.#sizeBytes))) {
        const json = frames.firstPart(frame);
        replay(JSON.parse(json.toString()) as Entry, log, log.#sizeBytes + frames.headerBytes + json.length);
        log.#sizeBytes += frame.length;
      }
      if (wasSynced(bytes, log.#sizeBytes, frames)) throw damaged(path, log.#sizeBytes);
      await io.truncate(file, log.#sizeBytes);
      await log.sync();
      return log;
    } catch (reason) {
      await io.close(file);
      throw reason;
    }
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get isEmpty(): boolean {
    return this.#sizeBytes === headerBytes;
  }

  /**
   * One call at a time. Returns the position of `data`. After a failure the next entry takes the
   * place.
   */
  async append(entry: Entry, data: Uint8Array = noData): Promise<number> {
    if (this.#failure !== null) throw this.#failure;
    const head = Buffer.from(" ".repeat(this.#frames.headerBytes) + JSON.stringify(entry));
    head.writeUIntLE(this.#syncedBytes, this.#frames.fieldsAt, 6);
    this.#frames.seal(head, data);
    await this.#io.write(this.#file, data.length === 0 ? [head] : [head, data], this.#sizeBytes);
    this.#sizeBytes += head.length + data.length;
    return this.#sizeBytes - data.length;
  }

  /** One call at a time. */
  async sync(): Promise<void> {
    const sizeBytes = this.#sizeBytes;
    if (sizeBytes > this.#syncedBytes)
      await this.#io.syncData(this.#file).catch((reason: unknown) => (this.#failure ??= CfsError.from(reason)));
    if (this.#failure !== null) throw this.#failure;
    this.#syncedBytes = sizeBytes;
  }

  async read(position: number, target: Uint8Array): Promise<void> {
    if ((await this.#io.read(this.#file, target, position)) < target.length) throw damaged(this.path, position);
  }

  /** Lets the next `open` recognise damage to the last entries too, and a file that was cut. */
  seal(): Promise<void> {
    return this.#writeHeader(this.#syncedBytes);
  }

  /** The header is inside one sector, so a crash does not tear it. */
  #writeHeader(wholeBytes: number): Promise<void> {
    const header = Buffer.alloc(headerBytes, fileMagic);
    header.writeUInt32LE(this.#salt, 8);
    header.writeUIntLE(wholeBytes, 12, 6);
    header.writeUInt32LE(crc32(header.subarray(0, 18)), 18);
    return this.#io.write(this.#file, [header], 0);
  }

  close(): Promise<void> {
    return this.#io.close(this.#file);
  }
}
