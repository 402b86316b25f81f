/**
 * The metadata of one tree, in a file of a cluster. The gateway has all records in memory, because
 * the state machine cannot wait for one. Each flush appends a batch. When most of the file is
 * obsolete, the live records are appended again, and the head moves behind the old ones.
 *
 * Invariant: one gateway writes. It has a lock on the file, and the vfs refuses every write under a
 * lost lock. After that the gateway goes on only if the head still names it. A new writer changes
 * the head before it reads a batch, so a late batch of the old one conflicts and is not confirmed.
 * A batch begins only when the one before it is durable, so only the last one can be incomplete.
 */
import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, lockEndMax, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { MemoryKv } from "@cfs/namespace";
import type { KvEntry, KvRange, KvWrite, OrderedKv } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { VfsWait } from "@cfs/vfs";
import { superuser } from "../shares/file-tree.ts";
import { batchLog, decodeBatch, decodeHead, encodeBatch, encodeHead, headBytes, writerBytes } from "./batch-format.ts";
import type { Head } from "./batch-format.ts";
import type { ClusterFile, ClusterFiles } from "./cluster-files.ts";

export interface ClusterKvParts {
  readonly files: ClusterFiles;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Less obsolete data is not worth a copy of the live records. */
  readonly obsoleteBytesMin: number;
}

/** Longer than the cluster keeps the locks of a gateway that has died. */
const lockWaitMs = 5000;
const retryMs = 1000;
const recordsPerBatch = 1000;
/** FALLOC_FL_PUNCH_HOLE with FALLOC_FL_KEEP_SIZE. */
const punchHole = 3;

export class ClusterKv implements OrderedKv {
  readonly #parts: ClusterKvParts;
  readonly #path: string;
  readonly #records = new MemoryKv();
  readonly #writer = randomBytes(writerBytes);
  readonly #turns = new Serial();
  readonly #unsaved: KvWrite[] = [];
  #file: ClusterFile | null = null;
  /** When the file was locked. */
  #lossCount = 0;
  #beginBytes = headBytes;
  #endBytes = headBytes;
  #liveBytes = 0;
  /** The file stays open after a wait for its lock has failed, so no later flush may use it. */
  #isTaken = false;

  private constructor(parts: ClusterKvParts, path: string) {
    this.#parts = parts;
    this.#path = path;
  }

  static async open(parts: ClusterKvParts, path: string): Promise<ClusterKv> {
    const kv = new ClusterKv(parts, path);
    try {
      const { file, head } = await kv.#lock();
      kv.#beginBytes = kv.#endBytes = head?.beginBytes ?? headBytes;
      await kv.#writeHead(file, kv.#beginBytes);
      await kv.#load(file);
      await kv.#dropUnused(file);
    } catch (reason) {
      await kv.close();
      throw reason;
    }
    return kv;
  }

  async #lock(): Promise<{ readonly file: ClusterFile; readonly head: Head | null }> {
    const { files, clock } = this.#parts;
    await this.#unlock();
    this.#lossCount = files.lockLossCount;
    const file = (this.#file = await files.open(this.#path, "create"));
    files.repeated.add(file.ino);
    const wait = { isInterrupted: false, onInterrupt: null as VfsWait["onInterrupt"] };
    const cancel = clock.after(lockWaitMs, () => {
      wait.isInterrupted = true;
      wait.onInterrupt?.();
    });
    try {
      const owner = this.#writer.toString("hex", 0, 8);
      await files.vfs.lock(file.handle, { kind: "whole", type: "write", begin: 0n, end: lockEndMax, owner, pid: 0 }, true, wait);
    } catch (reason) {
      throw CfsError.from(reason).code === "INTERRUPTED" ? this.#taken() : reason;
    } finally {
      cancel();
    }
    const bytes = new Uint8Array(headBytes);
    return { file, head: (await files.readInto(file, 0, bytes)) === 0 ? null : decodeHead(bytes) };
  }

  #taken(): CfsError {
    const next =
      "stop that gateway, or give this share another path; several gateways can serve only a share that is wholly in the cluster";
    return new CfsError("BUSY", `another gateway uses this tree, whose metadata is in ${this.#parts.files.location}`, {
      details: { next },
    });
  }

  async #load(file: ClusterFile): Promise<void> {
    const { files } = this.#parts;
    const { sizeBytes } = (await files.vfs.getAttributes(file.ino)).attributes;
    const log = batchLog(crc32c);
    for await (const batch of log.read((position, target) => files.readInto(file, position, target), this.#endBytes, sizeBytes)) {
      this.#apply(decodeBatch(batch));
      this.#endBytes += batch.length;
    }
    if (this.#endBytes + log.headerBytes > sizeBytes) return;
    const header = Buffer.alloc(log.headerBytes);
    await files.readInto(file, this.#endBytes, header);
    // Only the last batch can be torn.
    if (this.#endBytes + log.lengthOf(header) < sizeBytes)
      throw new CfsError("CORRUPT", `${this.#path} in ${files.location} is damaged at byte ${this.#endBytes}; restore it from a backup`);
  }

  #writeHead(file: ClusterFile, beginBytes: number): Promise<void> {
    return this.#parts.files.writeDurably(file, 0, [encodeHead({ writer: this.#writer, beginBytes })]);
  }

  /** Frees what lies before the first batch and behind the last one. */
  async #dropUnused({ ino, handle }: ClusterFile): Promise<void> {
    const { vfs } = this.#parts.files;
    await vfs.setAttributes(ino, { sizeBytes: this.#endBytes, handle }, superuser);
    if (this.#beginBytes > headBytes) await vfs.allocate(handle, punchHole, headBytes, this.#beginBytes - headBytes, superuser);
    await vfs.sync(handle, false);
  }

  get(key: string): Uint8Array | null {
    return this.#records.get(key);
  }

  scan(range: KvRange): Promise<readonly KvEntry[]> {
    return this.#records.scan(range);
  }

  write(batch: readonly KvWrite[]): void {
    this.#apply(batch);
    for (const { key } of batch) this.#unsaved.push({ key, value: this.get(key) });
  }

  #apply(batch: readonly KvWrite[]): void {
    for (const record of batch) {
      const { key, value } = record;
      this.#liveBytes += bytesOf(key, value) - bytesOf(key, this.get(key));
      this.#records.write([record]);
    }
  }

  /** Waits while the cluster is full or away. It fails only if another gateway has the tree. */
  flush(): Promise<void> {
    return this.#turns.run(async () => {
      const records = this.#unsaved.splice(0);
      await this.#persistently((file) => this.#append(file, records));
      if (this.#endBytes - this.#beginBytes > 2 * this.#liveBytes + this.#parts.obsoleteBytesMin) await this.#compact();
    });
  }

  async #append(file: ClusterFile, records: readonly KvWrite[]): Promise<void> {
    if (records.length === 0) return;
    const batch = encodeBatch(records, crc32c);
    await this.#parts.files.writeDurably(file, this.#endBytes, [batch]);
    this.#endBytes += batch.length;
  }

  /** The copies repeat what the file says, so a crash in between changes nothing. */
  async #compact(): Promise<void> {
    const [copy, records] = [this.#records.snapshot(), this.#unsaved.splice(0)];
    await using snapshot = await copy;
    await this.#persistently((file) => this.#append(file, records));
    const beginBytes = this.#endBytes;
    for (let begin = ""; ;) {
      const entries = await snapshot.scan({ begin, end: "\u0100", limit: recordsPerBatch });
      const last = entries.at(-1);
      if (last === undefined) break;
      await this.#persistently((file) => this.#append(file, entries));
      begin = `${last.key}\0`;
    }
    await this.#persistently((file) => this.#writeHead(file, beginBytes));
    this.#beginBytes = beginBytes;
    await this.#persistently((file) => this.#dropUnused(file));
  }

  async #persistently(work: (file: ClusterFile) => Promise<void>): Promise<void> {
    const { files, logger } = this.#parts;
    if (this.#isTaken) throw this.#taken();
    for (let attempt = 0; ; attempt++) {
      try {
        const isLocked = attempt === 0 && this.#lossCount === files.lockLossCount;
        return await work((isLocked ? this.#file : null) ?? (await this.#lockAgain()));
      } catch (reason) {
        const { code, message } = CfsError.from(reason);
        this.#isTaken = code === "BUSY";
        if (this.#isTaken) throw reason;
        if (attempt % 30 === 1) logger.error("the metadata store takes no data; clients wait until it does", { reason: message });
        if (attempt > 0) await delay(retryMs, undefined, { ref: false });
      }
    }
  }

  async #lockAgain(): Promise<ClusterFile> {
    const { file, head } = await this.#lock();
    if (head !== null && this.#writer.equals(head.writer)) return file;
    await this.#unlock();
    throw this.#taken();
  }

  async #unlock(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    await file?.[Symbol.asyncDispose]();
  }

  close(): Promise<void> {
    return this.#turns.run(() => this.#unlock());
  }
}

/** With the lengths that a batch adds. */
function bytesOf(key: string, value: Uint8Array | null): number {
  return value === null ? 0 : key.length + value.length + 8;
}
