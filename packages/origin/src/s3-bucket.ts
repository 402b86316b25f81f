/**
 * The bucket of an origin in a store with the API of S3. This file only lists and gets.
 *
 * Invariant: `read` gives all bytes of the range, and only of the version with that ETag and size.
 * It checks the answer itself, because a store may ignore `If-Match` and `Range`.
 */
import type { Readable } from "node:stream";
import { setFlagsFromString } from "node:v8";
import { CfsError, shownName } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { bodyOf, Breaker, S3Store, statusOf } from "@cfs/object-store";
import type { ByteRange } from "@cfs/object-store";
import type { ObjectVersion, OriginBucket, RequestCounts } from "./bucket.ts";
import { bytesOfText, decodeKey, textOfBytes } from "./keys.ts";
import type { KeyPage, ObjectFacts } from "./keys.ts";
import { tokenName } from "./s3-attributes.ts";
import type { Call } from "./s3-attributes.ts";
import { etagOf, isMissing, S3Writes } from "./s3-writes.ts";
import { partsOfUrl } from "./settings.ts";
import type { BucketAccess } from "./settings.ts";

interface Failure {
  readonly error: CfsError;
  readonly repeat: () => Promise<unknown>;
  dueMs: number;
}

/** A call fails when no byte has moved for so long. A program waits for it. */
const timeoutMs = 15_000;
const pageKeys = 1_000;
const recheckMs = 10_000;

function factsOf(sizeBytes: number | undefined, etag: string | undefined, modified: Date | undefined): ObjectFacts {
  return { sizeBytes: sizeBytes ?? Number.NaN, etag: etagOf(etag), mtime: { sec: Math.floor((modified?.getTime() || 0) / 1000), nsec: 0 } };
}

function keyOf(encoding: string | undefined, text: string | undefined = ""): string {
  return encoding === "url" ? decodeKey(text) : bytesOfText(text);
}

/** The store names the rights that the tier needs. */
function withOwnRights(error: CfsError): CfsError {
  if (!String(error.details["next"]).includes("s3:PutObject")) return error;
  return new CfsError(error.code, error.text, { cause: error, details: { next: "allow s3:ListBucket and s3:GetObject" } });
}

export class S3Bucket implements OriginBucket {
  readonly access: BucketAccess;
  readonly writes: S3Writes;
  readonly #counts: RequestCounts;
  readonly #breaker: Breaker;
  readonly #isImpatient: boolean;
  #store: Promise<S3Store> | null = null;
  readonly #clock: Clock;
  /** Of the last request. */
  #failure: Failure | null = null;
  #isClosed = false;
  hostId: string | undefined;

  constructor(clock: Clock, access: BucketAccess, counts: RequestCounts, isImpatient: boolean) {
    this.#clock = clock;
    this.#isImpatient = isImpatient;
    this.access = access;
    this.#counts = counts;
    this.#breaker = new Breaker(clock);
    this.writes = new S3Writes(clock, () => this.#open(), counts);
  }

  get isAway(): boolean {
    return this.#breaker.problem !== null;
  }

  get problem(): CfsError | null {
    return this.#failure?.error ?? null;
  }

  async recheck(): Promise<void> {
    if (this.#failure === null || this.#clock.monotonicMs() < this.#failure.dueMs) return;
    // Its result replaces the record.
    this.#failure.dueMs = Infinity;
    await this.#failure.repeat();
  }

  #failed(error: CfsError, repeat: Failure["repeat"]): CfsError {
    this.#failure = { error, repeat, dueMs: this.#clock.monotonicMs() + recheckMs };
    return error;
  }

  list(prefix: string, token: string | null): Promise<KeyPage> {
    return this.#list({ Prefix: textOfBytes(prefix), Delimiter: "/", MaxKeys: pageKeys, ContinuationToken: token ?? undefined });
  }

  /** A store may give empty pages before its end. */
  async firstKeys(prefix: string, count: number): Promise<KeyPage["objects"]> {
    for (let token: string | undefined; ;) {
      const page = await this.#list({ Prefix: textOfBytes(prefix), MaxKeys: count, ContinuationToken: token });
      if (page.objects.length > 0 || page.token === null) return page.objects;
      token = page.token;
    }
  }

  #list(query: { Prefix: string; Delimiter?: string; MaxKeys: number; ContinuationToken: string | undefined }): Promise<KeyPage> {
    return this.#send("listCount", async (client, Bucket) => {
      const page = await client.listObjectsV2({ Bucket, ...query, EncodingType: "url" });
      this.hostId = page.$metadata.extendedRequestId;
      const token = page.IsTruncated === true ? page.NextContinuationToken : null;
      // A web server answers with a page that parses as an empty listing.
      if (page.IsTruncated === undefined && page.Name === undefined) throw new Error("its answer is no listing of S3");
      if (token === undefined || token === "" || token === query.ContinuationToken) throw new Error("its listing does not go on");
      return {
        objects: (page.Contents ?? []).map((one) => ({
          key: keyOf(page.EncodingType, one.Key),
          ...factsOf(one.Size, one.ETag, one.LastModified),
        })),
        prefixes: (page.CommonPrefixes ?? []).map(({ Prefix }) => keyOf(page.EncodingType, Prefix)),
        token,
      };
    });
  }

  head(key: string): ReturnType<OriginBucket["head"]> {
    return this.#send("headCount", async (client, Bucket) => {
      try {
        const { ContentLength, ETag, LastModified, Metadata } = await client.headObject({ Bucket, Key: textOfBytes(key) });
        return { ...factsOf(ContentLength, ETag, LastModified), token: Metadata?.[tokenName] ?? "" };
      } catch (reason) {
        if (isMissing(reason)) return null;
        throw reason;
      }
    });
  }

  async read(version: ObjectVersion, range: ByteRange, into?: Uint8Array): Promise<Uint8Array | null> {
    const { key, etag, sizeBytes, versionId } = version;
    const { offsetBytes, lengthBytes } = range;
    const bounds = `${offsetBytes}-${offsetBytes + lengthBytes - 1}`;
    const request = { Key: textOfBytes(key), Range: `bytes=${bounds}`, IfMatch: `"${etag}"`, VersionId: versionId };
    const result = await this.#send("getCount", async (client, Bucket) => {
      try {
        const { Body, ContentLength, ContentRange, ETag } = await client.getObject({ Bucket, ...request });
        const isRange = ContentRange === undefined ? lengthBytes === sizeBytes : ContentRange === `bytes ${bounds}/${sizeBytes}`;
        if (etagOf(ETag) === etag && isRange && (ContentLength ?? lengthBytes) === lengthBytes)
          return await bodyOf(Body as Readable, lengthBytes, into);
        (Body as Readable).destroy();
        if (ETag !== undefined && etagOf(ETag) !== etag) return null;
        return new CfsError("IO", `the store has not answered with bytes ${bounds} of ${shownName(key)} and their ETag`, {
          details: { next: "use a store that obeys Range, and no proxy that changes its answers" },
        });
      } catch (reason) {
        if (isMissing(reason) || statusOf(reason) === 412 || statusOf(reason) === 416) return null;
        if ((reason as Error).name !== "InvalidObjectState") throw reason;
        return new CfsError("IO", `${shownName(key)} is archived`, { details: { next: "restore the object in the bucket" } });
      }
    });
    if (result instanceof CfsError) throw this.#failed(result, () => this.read(version, range));
    this.#counts.fetchedBytes += result?.length ?? 0;
    return result;
  }

  versionIdOf({ key, etag, sizeBytes }: ObjectVersion): Promise<string | null> {
    return this.#send("listCount", async (client, Bucket) => {
      try {
        // The versions of the key itself come first.
        const page = await client.listObjectVersions({ Bucket, Prefix: textOfBytes(key), MaxKeys: pageKeys, EncodingType: "url" });
        const found = page.Versions?.find(
          (one) => keyOf(page.EncodingType, one.Key) === key && etagOf(one.ETag) === etag && one.Size === sizeBytes,
        );
        return found?.VersionId ?? null;
      } catch (reason) {
        if ([400, 403, 404, 405, 501].includes(statusOf(reason))) return null;
        throw reason;
      }
    });
  }

  async #send<Result>(kind: keyof RequestCounts, call: Call<Result>): Promise<Result> {
    const counted: Call<Result> = (...sent) => {
      this.#counts[kind]++;
      return call(...sent);
    };
    try {
      const store = await this.#open();
      const result = await (this.#isImpatient ? store.request(counted) : this.#breaker.run(() => store.request(counted)));
      this.#failure = null;
      return result;
    } catch (reason) {
      throw this.#failed(withOwnRights(CfsError.from(reason)), () => this.#send(kind, call));
    }
  }

  #open(): Promise<S3Store> {
    if (this.#isClosed) return Promise.reject(new CfsError("AGAIN", "the server has closed its connection to the bucket"));
    const { url, endpoint, region, profile } = this.access;
    const options = { endpoint: endpoint || undefined, region: region || undefined, profile: profile || undefined, timeoutMs };
    // V8 would collect its whole heap for each 64 MiB of buffers, which doubles the cost of a
    // stream.
    if (this.#store === null) setFlagsFromString("--external-memory-accounted-in-global-limit");
    this.#store ??= S3Store.open({ url: `s3://${partsOfUrl(url).bucket}`, ...options });
    return this.#store.catch((reason: unknown) => {
      this.#store = null;
      throw reason;
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#breaker.close();
    // A request has reported that failure.
    (await this.#store?.catch(() => null))?.close();
  }
}
