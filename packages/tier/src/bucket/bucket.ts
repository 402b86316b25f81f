/**
 * The objects of a tier, read and written through circuit breakers.
 *
 * Invariant: no read returns bytes that it has not verified. Bytes can change on their way, so an
 * object counts as damaged only after several attempts.
 */
import { promisify } from "node:util";
import { zstdCompress, zstdDecompress } from "node:zlib";
import { CfsError } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import type { BlobCopy, BlobEntry, Segment } from "@cfs/namespace";
import type { ByteRange, ListedObject, ObjectStore } from "@cfs/object-store";
import { Breaker } from "@cfs/object-store";
import { blobKey, decodeIndex, freeBytes, headerBytes, indexName, indexOffsetOf, sealedBytesOf, segmentName } from "./blob.ts";
import type { Head } from "./catalog.ts";
import { Keyring } from "./keyring.ts";

type Zstd = Readonly<Record<"compress" | "decompress", (bytes: Uint8Array) => Promise<Buffer>>>;

const onThreads: Zstd = { compress: promisify(zstdCompress), decompress: promisify(zstdDecompress) };
const verifyAttemptsMax = 8;
const indexBytesMax = 4 << 20;
const briefMs = 10_000;

export interface BucketParts {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly random: Random;
  /** The simulator gives one that uses no other thread. */
  readonly zstd?: Zstd;
}

export class Bucket {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly random: Random;
  /** Apart, because a store that is full or read-only still answers reads. */
  readonly reads: Breaker;
  readonly writes: Breaker;
  readonly #deletes: Breaker;
  readonly #zstd: Zstd;
  keyring: Keyring;
  /** Is called before each attempt of a PUT or a DELETE, and throws to forbid it. */
  mustOwn: () => Promise<void> = () => Promise.resolve();
  /** Is called after each request that the store has carried out. */
  onAnswer: () => void = () => undefined;
  uploadedBytes = 0;
  downloadedBytes = 0;

  constructor({ store, clock, random, zstd = onThreads }: BucketParts, dataKeys: readonly string[] = []) {
    this.store = store;
    this.#zstd = zstd;
    this.clock = clock;
    this.random = random;
    this.reads = new Breaker(clock);
    this.writes = new Breaker(clock);
    this.#deletes = new Breaker(clock);
    this.keyring = new Keyring(dataKeys, random);
  }

  /** Null if the object does not exist. `verify` throws CORRUPT for wrong bytes. */
  async get<Result>(key: string, verify: (bytes: Uint8Array) => Result, range?: ByteRange): Promise<Result | null> {
    for (let attempt = 1; ; attempt++) {
      const bytes = await this.reads.run(() => this.store.get(key, range));
      this.onAnswer();
      if (bytes === null) return null;
      this.downloadedBytes += bytes.length;
      try {
        return verify(bytes);
      } catch (reason) {
        this.reads.failureCount++;
        if (attempt === verifyAttemptsMax || CfsError.from(reason).code !== "CORRUPT") throw reason;
      }
    }
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#change(this.writes, () => this.store.put(key, bytes));
    this.uploadedBytes += bytes.length;
  }

  delete(key: string): Promise<void> {
    return this.#change(this.#deletes, () => this.store.delete(key));
  }

  async #change(breaker: Breaker, request: () => Promise<void>): Promise<void> {
    // The first call can send a knock, which must not wait for this request in the breaker.
    await this.mustOwn();
    await breaker.run(() => this.mustOwn().then(request));
    this.onAnswer();
  }

  /** Whether the object exists, and has at least this size. */
  async has(key: string, sizeBytes = 1): Promise<boolean> {
    return (await this.get(key, (bytes) => bytes.length > 0, { offsetBytes: sizeBytes - 1, lengthBytes: 1 })) === true;
  }

  /** A listing proves nothing: it may lack objects. `read` can get several, if they break. */
  list<Result>(prefix: string, read: (objects: AsyncIterable<ListedObject>) => Promise<Result>): Promise<Result> {
    return this.#briefly(() => read(this.#listed(prefix)));
  }

  async *#listed(prefix: string): AsyncGenerator<ListedObject> {
    for await (const object of this.store.list(prefix)) {
      this.onAnswer();
      yield object;
    }
  }

  /** The first request, for which a person waits: a wrong address fails soon. */
  async greet(): Promise<void> {
    await this.#briefly(() => this.store.get("owner"));
  }

  async #briefly<Result>(request: () => Promise<Result>): Promise<Result> {
    const untilMs = this.clock.monotonicMs() + briefMs;
    for (let attempt = 1; ; attempt++) {
      try {
        return await request();
      } catch (reason) {
        if (attempt === 3 || this.clock.monotonicMs() > untilMs || CfsError.from(reason).code !== "UNREACHABLE") throw reason;
      }
    }
  }

  async readSegment(segment: Pick<Segment, "id" | "segmentBytes">, { blob, offsetBytes }: BlobCopy): Promise<Uint8Array> {
    const range = { offsetBytes, lengthBytes: sealedBytesOf(segment) };
    const open = (sealed: Uint8Array): Uint8Array => {
      const opened = this.keyring.open(segmentName(blob, segment.id), sealed);
      freeBytes(sealed);
      return opened;
    };
    const bytes = await this.get(blobKey(blob), open, range);
    if (bytes === null) throw new CfsError("CORRUPT", `${blobKey(blob)} is missing in the bucket`);
    return bytes;
  }

  /** All segments that the blob holds, and its size. */
  async readIndex(blob: string): Promise<{ readonly entries: BlobEntry[]; readonly sizeBytes: number } | "absent" | "damaged"> {
    const read = (offsetBytes: number, lengthBytes: number): Promise<Uint8Array | null> =>
      this.get(blobKey(blob), (bytes) => bytes, { offsetBytes, lengthBytes });
    // Only the seal of the index verifies the header, so each attempt reads both.
    for (let attempt = 0; attempt < verifyAttemptsMax; attempt++) {
      try {
        const header = await read(0, headerBytes);
        const sealed = header && (await read(indexOffsetOf(header), indexBytesMax));
        if (header === null || sealed === null) return "absent";
        const sizeBytes = indexOffsetOf(header) + sealed.length;
        return { sizeBytes, entries: decodeIndex(blob, this.keyring.open(indexName(blob, header), sealed)) };
      } catch (reason) {
        if (CfsError.from(reason).code !== "CORRUPT") throw reason;
      }
    }
    return "damaged";
  }

  /** Compresses and seals. Returns the size of the object. */
  async putSealed(key: string, bytes: Uint8Array): Promise<number> {
    const sealed = Buffer.concat([...this.keyring.seal(key, [await this.#zstd.compress(bytes)])]);
    await this.put(key, sealed);
    return sealed.length;
  }

  async getSealed(key: string): Promise<Buffer | null> {
    const packed = await this.get(key, (sealed) => this.keyring.open(key, sealed));
    return packed && this.#zstd.decompress(packed);
  }

  async putJson(key: string, value: object): Promise<void> {
    await this.putSealed(key, Buffer.from(JSON.stringify(value)));
  }

  /** The seal shows that a cluster wrote the value, and the key says of which type it is. */
  async getJson<Value>(key: string): Promise<Value | null> {
    const bytes = await this.getSealed(key);
    return bytes && (JSON.parse(bytes.toString()) as Value);
  }

  /** Everything depends on the head, so it has a second copy. */
  async writeHead(clusterId: string, head: Head): Promise<void> {
    for (const key of twinsOf(`clusters/${clusterId}/head`)) await this.putJson(key, head);
  }

  async readHead(clusterId: string): Promise<Head | null> {
    const heads = await readTwins(`clusters/${clusterId}/head`, (key) => this.getJson<Head>(key));
    return heads.toSorted((one, other) => other.epoch - one.epoch || other.revision - one.revision)[0] ?? null;
  }

  /** Requests that are under way fail. */
  close(): void {
    for (const breaker of [this.reads, this.writes, this.#deletes]) breaker.close();
    this.store.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** The keys of an object that is replaced in place. A writer writes one after the other. */
export function twinsOf(key: string): readonly string[] {
  return [key, `${key}.copy`];
}

/** Returns the copies that exist. One of them may be damaged. */
export async function readTwins<Value>(key: string, read: (key: string) => Promise<Value | null>): Promise<Value[]> {
  const results = await Promise.allSettled(twinsOf(key).map(read));
  const found = results.flatMap((result) => (result.status === "fulfilled" && result.value !== null ? [result.value] : []));
  for (const result of results)
    if (result.status === "rejected" && (found.length === 0 || CfsError.from(result.reason).code !== "CORRUPT")) throw result.reason;
  return found;
}
