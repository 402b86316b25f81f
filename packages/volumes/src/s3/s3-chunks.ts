/**
 * Chunks of 4 MiB in an object store, behind a write-ahead log in a local directory.
 *
 * Every change goes to the log, and a flush syncs the log. A checkpoint begins a new log, uploads
 * the changed chunks as new objects, and then a manifest. Only then it deletes the old log and the
 * old objects. So the bucket alone always has all volumes as they were at one moment.
 */
import { allEnded, CfsError, formatBytes, inParallel, pause, Periodic, Serial } from "@cfs/core";
import type { ObjectStore } from "@cfs/object-store";
import { blockBytes } from "../backend.ts";
import { BlockSet } from "../local/block-set.ts";
import type { ChunkStore, Image, TableChange } from "../local/chunk-store.ts";
import type { DirectoryParts } from "../local/file-chunks.ts";
import { FreeSpace } from "../local/free-space.ts";
import { blocksOf } from "../local/local-disk.ts";
import { WriteAheadLog } from "../local/write-ahead-log.ts";
import { randomId } from "../random-id.ts";
import { Bucket } from "./bucket.ts";
import type { Manifest } from "./bucket.ts";
import { ChunkObjects, holderOf } from "./chunk-objects.ts";
import type { ChunkObject, Gap } from "./chunk-objects.ts";
import { LogSpace } from "./log-space.ts";
import { blocksPerObject, S3Table } from "./s3-table.ts";
import type { Checkpoint, Log, LogEntry, S3Chunk } from "./s3-table.ts";

export interface S3Parts extends DirectoryParts {
  readonly store: ObjectStore;
}

export interface S3Options {
  readonly directory: string;
  /** Names this directory, and no other. */
  readonly owner: string;
  /** An empty directory may take the volumes from another one. Default false. */
  readonly mayTakeOver?: boolean;
  /** Writes wait for a checkpoint when the log has about this size. Default 256 MiB. */
  readonly logBytesMax?: number;
  /** A read waits so long for a store that does not answer. Default 20,000. */
  readonly patienceMs?: number;
}

const checkpointMs = 5_000;
const retryMs = 500;
const uploadsAtOnce = 8;
/** A sweep may pause when it has deleted so many more objects than its checkpoint has made. */
const extraDeletes = 256;
/** The part of an upload that its deletes count for. */
const sweepShare = 0.2;

export class S3Chunks implements ChunkStore<S3Chunk> {
  readonly location: string;
  readonly blocksPerChunk: number = blocksPerObject;
  readonly table: S3Table;
  readonly #parts: S3Parts;
  readonly #options: Required<S3Options>;
  readonly #bucket: Bucket;
  readonly #objects: ChunkObjects;
  readonly #space: FreeSpace;
  readonly #logSpace: LogSpace;
  readonly #background: Periodic;
  /** Orders appends, syncs and the change to a new log. */
  readonly #logging = new Serial();
  /** The last one is the current one. It has `#generation`. */
  readonly #logs: Log[] = [];
  readonly #reads = new Set<Promise<void>>();
  #generation: number;
  #checkpoint: Checkpoint | null = null;
  #uploading: Promise<void> | null = null;
  #hasUploadFailed = false;
  #takenOver: CfsError | null = null;

  private constructor(parts: S3Parts, options: S3Options, bucket: Bucket, manifest: Manifest) {
    this.location = parts.store.location;
    this.table = new S3Table(manifest);
    this.#parts = parts;
    this.#options = { mayTakeOver: false, logBytesMax: 256 << 20, patienceMs: 20_000, ...options };
    this.#bucket = bucket;
    this.#objects = new ChunkObjects(parts.store);
    this.#space = new FreeSpace(parts.io, options.directory);
    this.#logSpace = new LogSpace(this.#options.logBytesMax);
    this.#generation = manifest.generation;
    const failure = "the upload to S3 failed; the changes stay in the local log";
    this.#background = new Periodic(parts, { intervalMs: checkpointMs, failure }, () => this.upload());
  }

  static async open(parts: S3Parts, options: S3Options): Promise<S3Chunks> {
    const { io } = parts;
    const generations = (await io.list(options.directory)).flatMap((name) => /^log-(\d+)$/.exec(name)?.[1] ?? []).map(Number);
    const bucket = new Bucket(parts.store, options.owner, randomId(parts.random));
    const manifest = await (generations.length === 0 ? bucket.acquire(options.mayTakeOver === true) : bucket.resume());
    const chunks = new S3Chunks(parts, options, bucket, manifest);
    for (const generation of generations.sort((one, other) => one - other)) {
      const path = chunks.#pathOf(generation);
      if (generation <= manifest.generation) await io.unlink(path);
      else if (generation !== ++chunks.#generation) throw bucket.lost("newest manifest");
      else chunks.#logs.push(await WriteAheadLog.open<LogEntry>(io, path, (...entry) => chunks.table.applyLogged(...entry)));
    }
    if (chunks.#logs.length === 0) await chunks.#beginLog();
    chunks.#background.start();
    return chunks;
  }

  async read(chunk: S3Chunk, block: number, target: Uint8Array): Promise<void> {
    const { clock } = this.#parts;
    const endMs = clock.monotonicMs() + this.#options.patienceMs;
    for (;;) {
      if (this.#takenOver !== null) throw this.#takenOver;
      const reading = this.#readOnce(chunk, block, target);
      this.#reads.add(reading);
      try {
        return await reading;
      } catch (reason) {
        if (CfsError.from(reason).code !== "UNREACHABLE" || clock.monotonicMs() >= endMs) throw reason;
      } finally {
        this.#reads.delete(reading);
      }
      await pause(clock, retryMs);
    }
  }

  async write({ id }: Image<S3Chunk>, index: number, begin: number, data: Uint8Array): Promise<void> {
    const entry = { type: "write", id, index, begin, end: begin + data.length / blockBytes } as const;
    for (;;) {
      const answer = this.#logSpace.ask(id, data.length, this.#log.sizeBytes);
      if (answer instanceof Promise) {
        await answer;
        continue;
      }
      try {
        if (answer === "granted") return await this.#space.use(data.length, () => this.#append(entry, data));
      } catch (reason) {
        if (CfsError.from(reason).code !== "NO_SPACE" || this.#isUploaded) throw reason;
      }
      const uploading = this.upload().catch((cause: unknown) => {
        throw this.#takenOver ?? new CfsError("NO_SPACE", `the log in ${this.#options.directory} is full: ${CfsError.from(cause).text}`);
      });
      // A new log has space as soon as it begins, but a full disk only after the upload.
      if (answer === "full") await Promise.race([uploading, this.#logSpace.changed()]);
      if (answer !== "full" || this.#hasUploadFailed) await uploading;
    }
  }

  zero({ id }: Image<S3Chunk>, index: number, begin: number, end: number): Promise<void> {
    return this.#append({ type: "zero", id, index, begin, end });
  }

  change(change: TableChange): Promise<void> {
    return this.#append(change);
  }

  async flush(): Promise<void> {
    await this.#logging.run(() => this.#log.sync());
    if (this.#takenOver !== null) throw this.#takenOver;
  }

  /** Makes a checkpoint, or waits for the one that is under way. */
  upload(): Promise<void> {
    this.#uploading ??= this.#upload()
      .catch((reason: unknown) => {
        const error = CfsError.from(reason);
        this.#hasUploadFailed = true;
        if (error.code === "STALE_HANDLE") this.#takenOver = error;
        throw reason;
      })
      .finally(() => {
        this.#uploading = null;
        this.#logSpace.setProgress(null);
      });
    return this.#uploading;
  }

  async close(): Promise<void> {
    await this.#background.close();
    try {
      await this.flush();
      await this.#log.seal();
      while (!this.#isUploaded) await this.upload();
    } catch (reason) {
      const { code, text } = CfsError.from(reason);
      const size = formatBytes(this.#logs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0));
      const next = `keep ${this.#options.directory}, which has them; the next start uploads them`;
      throw this.#takenOver ?? new CfsError(code, `${size} of changes are not in S3 yet: ${text}`, { details: { next } });
    } finally {
      for (const log of this.#logs) await log.close();
    }
  }

  get #log(): Log {
    return this.#logs.at(-1) as Log;
  }

  get #isUploaded(): boolean {
    return this.#logs.length === 1 && this.#log.isEmpty;
  }

  #pathOf(generation: number): string {
    return `${this.#options.directory}/log-${generation}`;
  }

  async #beginLog(): Promise<void> {
    this.#logs.push(await WriteAheadLog.create(this.#parts, this.#pathOf(this.#generation + 1), []));
    this.#generation++;
    this.#logSpace.beginLog();
  }

  #append(entry: LogEntry, data?: Uint8Array): Promise<void> {
    return this.#logging.run(async () => {
      if (this.#takenOver !== null) throw this.#takenOver;
      this.table.applyLogged(entry, this.#log, await this.#log.append(entry, data));
    });
  }

  #readOnce({ object, logged }: S3Chunk, first: number, target: Uint8Array): Promise<void> {
    const total = target.length / blockBytes;
    const work: Promise<void>[] = [];
    for (let done = 0, count = 1; done < total; done += count) {
      const place = logged.get(first + done);
      const holder = object && holderOf(object, first + done);
      for (count = 1; done + count < total; count++) {
        if (object !== null && holderOf(object, first + done + count) !== holder) break;
        const next = logged.get(first + done + count);
        if (next?.log !== place?.log || (place !== undefined && next?.position !== place.position + count * blockBytes)) break;
      }
      const part = blocksOf(target, done, count);
      work.push(place === undefined ? this.#objects.read(holder as ChunkObject, first + done, part) : place.log.read(place.position, part));
    }
    return allEnded(work);
  }

  async #upload(): Promise<void> {
    await this.#bucket.checkOwner();
    if (this.#isUploaded) return;
    this.#checkpoint ??= await this.#logging.run(async () => {
      await this.#log.sync();
      await this.#beginLog();
      return this.table.beginCheckpoint(this.#generation - 1);
    });
    const { manifest: manifestOf, uploads } = this.#checkpoint;
    const uploadCount = uploads.size;
    // While the store is away, writers get the whole log at once.
    if (!this.#hasUploadFailed) this.#logSpace.setProgress(0);
    this.#hasUploadFailed = false;
    await inParallel(uploads, uploadsAtOnce, async ([object, chunk]) => {
      await this.#uploadChunk(object, chunk);
      uploads.delete(object);
      this.#logSpace.setProgress((1 - sweepShare) * (1 - uploads.size / uploadCount));
    });
    const manifest = manifestOf();
    await this.#bucket.publish(manifest);
    this.table.endCheckpoint(this.#log);
    this.#checkpoint = null;
    await Promise.allSettled(this.#reads);
    for (const log of this.#logs.splice(0, this.#logs.length - 1)) {
      await log.close();
      await this.#parts.io.unlink(log.path);
    }
    await this.#bucket.sweep(manifest, (count) => {
      const done = Math.min(1, count / (uploadCount + extraDeletes));
      this.#logSpace.setProgress(1 - sweepShare * (1 - done));
      return done === 1 && !this.#isUploaded;
    });
  }

  /** A lost object must not keep the new data of any volume out of the bucket. */
  async #uploadChunk(object: ChunkObject, chunk: S3Chunk): Promise<void> {
    const data = Buffer.alloc(chunk.blocks.count * blockBytes);
    // An earlier attempt can still arrive, with zeros in its gaps. So they stay gaps.
    const gaps: Gap[] = [...object.gaps];
    for (const [holder, blocks] of blocksByHolder(chunk)) {
      if (gaps.some((gap) => gap.holder === holder)) continue;
      try {
        for (const [begin, end] of blocks.runs())
          await this.#readOnce(chunk, begin, blocksOf(data, chunk.blocks.countBefore(begin), end - begin));
      } catch (reason) {
        const { code, text, details } = CfsError.from(reason);
        if (holder === null || code !== "CORRUPT") throw reason;
        this.#parts.logger.error("some blocks of a volume cannot be read", { reason: text, next: String(details["next"]) });
        gaps.push({ holder, blocks });
      }
    }
    object.gaps = gaps;
    await this.#objects.write(object.key, data);
  }
}

/** Null stands for the logs. */
function blocksByHolder({ blocks, logged, object }: S3Chunk): Map<ChunkObject | null, BlockSet> {
  const groups = new Map<ChunkObject | null, BlockSet>();
  for (let block = 0; block < blocksPerObject; block++) {
    if (!blocks.has(block)) continue;
    const holder = logged.has(block) ? null : holderOf(object as ChunkObject, block);
    if (!groups.has(holder)) groups.set(holder, new BlockSet(blocksPerObject));
    groups.get(holder)?.set(block, block + 1, true);
  }
  return groups;
}
