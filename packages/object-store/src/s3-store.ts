/**
 * An object store under one prefix of an S3 bucket.
 *
 * Every upload carries Content-MD5, so the store rejects bytes that changed on their way. All S3
 * servers know this header, but many do not know the newer checksums of the SDK. The SDK is large,
 * so `open` loads it.
 */
import { createHash } from "node:crypto";
import type { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import type * as Sdk from "@aws-sdk/client-s3";
import { CfsError, currentSpan, spanning, systemClock } from "@cfs/core";
import { httpsAgentOf } from "./https-agent.ts";
import { checkKey } from "./object-store.ts";
import type { ByteRange, ListedObject, ObjectStore } from "./object-store.ts";
import { RequestHandler } from "./request-handler.ts";
import { fromS3Error, isRefusal, statusOf } from "./s3-error.ts";

export interface S3StoreOptions {
  /** s3://BUCKET or s3://BUCKET/PREFIX */
  readonly url: string;
  /** Another server than AWS. With "{bucket}." before its host, requests name the bucket there. */
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  /** In ~/.aws. */
  readonly profile?: string | undefined;
  /** Default: the environment, the files in ~/.aws, or the role of the machine. */
  readonly credentials?: { readonly accessKeyId: string; readonly secretAccessKey: string };
  /** A call fails when no byte has moved for so long. Default: 60,000. */
  readonly timeoutMs?: number;
}

const hashStepBytes = 1 << 20;

/** Other work runs between the steps. */
export async function md5Of(bytes: Uint8Array): Promise<Buffer> {
  const md5 = createHash("md5");
  for (let at = 0; at < bytes.length; at += hashStepBytes) {
    if (at > 0) await nextTurn();
    md5.update(bytes.subarray(at, at + hashStepBytes));
  }
  return md5.digest();
}

/** The SDK would copy the bytes twice. */
export async function bodyOf(body: Readable, lengthBytes: number | undefined, into?: Uint8Array): Promise<Uint8Array> {
  if (lengthBytes === undefined) return new Uint8Array(Buffer.concat(await body.toArray()));
  const bytes = into ?? new Uint8Array(Buffer.allocUnsafeSlow(lengthBytes).buffer);
  let at = 0;
  await finished(body.on("data", (chunk: Buffer) => (at += chunk.copy(bytes, at))));
  if (at !== lengthBytes) throw new Error(`it sent ${at} of ${lengthBytes} bytes`);
  return bytes;
}

export class S3Store implements ObjectStore {
  readonly location: string;
  readonly #handler: RequestHandler;
  readonly #newClient: () => Sdk.S3;
  /** It keeps its keys for good. */
  #client: Sdk.S3;
  #renewal: Promise<void> | null = null;
  readonly #bucket: string;
  readonly #prefix: string;

  private constructor(handler: RequestHandler, newClient: () => Sdk.S3, bucket: string, prefix: string, { endpoint }: S3StoreOptions) {
    this.location = `s3://${bucket}/${prefix}${endpoint === undefined ? "" : ` at ${new URL(endpoint).origin}`}`;
    this.#handler = handler;
    this.#newClient = newClient;
    this.#client = newClient();
    this.#bucket = bucket;
    this.#prefix = prefix;
  }

  /** Sends no request. */
  static async open(options: S3StoreOptions): Promise<S3Store> {
    const { url, endpoint, credentials, profile, timeoutMs = 60_000 } = options;
    const [, bucket, prefix = ""] = /^s3:\/\/([\w.-]+)(?:\/(.*?))?\/*$/.exec(url) ?? [];
    if (bucket === undefined) throw new CfsError("INVALID", `"${url}" names no bucket; expected s3://BUCKET/PREFIX`);
    if (endpoint !== undefined && !(/^https?:\/\//.test(endpoint) && URL.canParse(endpoint)))
      throw new CfsError("INVALID", `"${endpoint}" is not an endpoint; expected http://HOST:PORT or https://HOST`);
    const httpsAgent = endpoint?.startsWith("http:") === true ? null : httpsAgentOf(process.env);
    const requestHandler = new RequestHandler(systemClock(), httpsAgent, timeoutMs);
    const named = profile === undefined ? {} : { profile };
    const host = endpoint?.replace("://{bucket}.", "://");
    const { S3 } = await import("@aws-sdk/client-s3");
    const { AWS_REGION, AWS_DEFAULT_REGION } = process.env;
    // The SDK fails where nothing names a region, but most stores need none.
    const region = options.region || AWS_REGION || AWS_DEFAULT_REGION || (await new S3(named).config.region().catch(() => "us-east-1"));
    const newClient = (): Sdk.S3 => {
      const client = new S3({
        region,
        requestHandler,
        followRegionRedirects: true,
        cacheMiddleware: true,
        // A process that runs already finds new credentials in ~/.aws.
        ...{ ignoreCache: true },
        requestChecksumCalculation: "WHEN_REQUIRED",
        responseChecksumValidation: "WHEN_REQUIRED",
        ...(host === undefined ? {} : { endpoint: host, forcePathStyle: host === endpoint }),
        ...named,
        ...(credentials === undefined ? {} : { credentials: { ...credentials } }),
      });
      // The signature covers Content-MD5. A second hash of the body would block the event loop.
      client.middlewareStack.add(
        (next) => (call) => {
          const { method, headers } = call.request as { method: string; headers: Record<string, string> };
          if (method === "PUT") headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD";
          return next(call);
        },
        { step: "build" },
      );
      return client;
    };
    return new S3Store(requestHandler, newClient, bucket, prefix === "" ? "" : `${checkKey(prefix)}/`, options);
  }

  get(key: string, range?: ByteRange): Promise<Uint8Array | null> {
    const span = currentSpan()?.child("s3 get", { bucket: this.#bucket, ...(range && { bytes: range.lengthBytes }) }, true);
    return spanning(span, this.#get(key, range));
  }

  put(key: string, bytes: Uint8Array): Promise<void> {
    return spanning(currentSpan()?.child("s3 put", { bucket: this.#bucket, bytes: bytes.length }, true), this.#put(key, bytes));
  }

  async #get(key: string, range?: ByteRange): Promise<Uint8Array | null> {
    const request = { ...this.#place(key), Range: range && `bytes=${range.offsetBytes}-${range.offsetBytes + range.lengthBytes - 1}` };
    try {
      const { Body, ContentLength, ContentRange } = await this.#send((client) => client.getObject(request));
      const bytes = await bodyOf(Body as Readable, ContentLength);
      // HTTP allows a server to ignore the range.
      return range && ContentRange === undefined ? bytes.slice(range.offsetBytes, range.offsetBytes + range.lengthBytes) : bytes;
    } catch (reason) {
      if ((reason as Error).name === "NoSuchKey") return null;
      return statusOf(reason) === 416 ? new Uint8Array(0) : this.#fail(reason);
    }
  }

  async #put(key: string, bytes: Uint8Array): Promise<void> {
    const md5 = await md5Of(bytes);
    const request = { ...this.#place(key), Body: bytes, ContentMD5: md5.toString("base64") };
    const { ETag = "", ServerSideEncryption = "" } = await this.#send((client) => client.putObject(request)).catch(this.#fail);
    // With SSE-KMS the ETag is never the MD5. Content-MD5 is the check there.
    if (ServerSideEncryption.startsWith("aws:kms")) return;
    if (ETag.toLowerCase().includes(md5.toString("hex"))) return;
    // A store that encrypts has other ETags, and a store may ignore Content-MD5.
    const stored = await this.get(key);
    if (stored === null || Buffer.compare(stored, bytes) !== 0)
      throw new CfsError("UNREACHABLE", `${this.location} has stored other bytes than it got for ${key}`);
  }

  async delete(key: string): Promise<void> {
    const request = this.#place(key);
    await this.#send((client) => client.deleteObject(request)).catch((reason: unknown) => {
      // AWS answers 204 for a missing object, and some other stores 404.
      if (statusOf(reason) !== 404 || (reason as Error).name === "NoSuchBucket") this.#fail(reason);
    });
  }

  async *list(prefix: string): AsyncIterable<ListedObject> {
    let token: string | undefined;
    do {
      const request = { Bucket: this.#bucket, Prefix: this.#prefix + prefix, ContinuationToken: token };
      const page = await this.#send((client) => client.listObjectsV2(request)).catch(this.#fail);
      for (const { Key = "", Size = 0 } of page.Contents ?? []) yield { key: Key.slice(this.#prefix.length), sizeBytes: Size };
      token = page.IsTruncated === true ? page.NextContinuationToken : undefined;
    } while (token !== undefined);
  }

  /** For what the port lacks, such as metadata and uploads in parts. Keys get no prefix. */
  request<Result>(call: (client: Sdk.S3, bucket: string) => Promise<Result>): Promise<Result> {
    return this.#send((client) => call(client, this.#bucket)).catch(this.#fail);
  }

  close(): void {
    this.#handler.close();
  }

  /** Repeats a refused request once, if there are other keys by now. */
  async #send<Result>(request: (client: Sdk.S3) => Promise<Result>): Promise<Result> {
    const used = this.#client;
    try {
      return await request(used);
    } catch (reason) {
      if (!isRefusal(reason)) throw reason;
      if (this.#client === used) await (this.#renewal ??= this.#renew().finally(() => (this.#renewal = null)));
      if (this.#client === used) throw reason;
      return request(this.#client);
    }
  }

  async #renew(): Promise<void> {
    const next = this.#newClient();
    const [old, found] = await Promise.all([this.#client, next].map((client) => client.config.credentials().catch(() => null)));
    const parts = ["accessKeyId", "secretAccessKey", "sessionToken"] as const;
    if (found && parts.some((part) => found[part] !== old?.[part])) this.#client = next;
  }

  #place(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + checkKey(key) };
  }

  readonly #fail = (reason: unknown): never => {
    throw fromS3Error(reason, this.location);
  };
}
