/**
 * A client of one bucket. It calls the real operations and interceptors of the gateway, without
 * HTTP.
 */
import { hash } from "node:crypto";
import { assert, CfsError, silentLogger } from "@cfs/core";
import type { Clock, ErrorCode, Random } from "@cfs/core";
import { S3Error, s3Service } from "@cfs/s3";
import type { S3Request, S3Response } from "@cfs/s3";
import type { Mounted } from "../mount/mount-node.ts";
import { PathShell } from "../mount/path-shell.ts";
import { nameOf, parentOf } from "./model-tree.ts";

export interface S3DoorParts {
  readonly mounted: Mounted;
  readonly clock: Clock;
  readonly random: Random;
  readonly tenant: string | null;
  /** The directory of the bucket, from the root of the session. */
  readonly bucket: string;
}

interface Call {
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
}

interface Reply {
  readonly headers: NonNullable<S3Response["headers"]>;
  readonly body: Buffer;
}

const codes: Readonly<Record<string, ErrorCode>> = {
  AccessDenied: "NOT_PERMITTED",
  InsufficientCapacity: "NO_SPACE",
  QuotaExceeded: "QUOTA",
  NoSuchKey: "NOT_FOUND",
  ServiceUnavailable: "AGAIN",
  SlowDown: "AGAIN",
};

function requestBody(bytes: Buffer): S3Request["body"] {
  return {
    sizeBytes: bytes.length,
    algorithm: null,
    bytes: () => Promise.resolve(bytes),
    async pour(sink) {
      await sink(bytes);
      return { sizeBytes: bytes.length, md5: hash("md5", bytes), checksum: null };
    },
  };
}

async function responseBody({ body = "" }: S3Response): Promise<Buffer> {
  if (typeof body === "string" || body instanceof Uint8Array) return Buffer.from(body);
  const pieces: Buffer[] = [];
  try {
    await body.send((bytes, onSent) => {
      pieces.push(Buffer.from(bytes));
      onSent?.();
    });
  } finally {
    await body.close();
  }
  return Buffer.concat(pieces);
}

function fieldsOf({ body }: Reply, name: string): string[] {
  return [...body.toString().matchAll(new RegExp(`<${name}>([^<]*)<`, "g"))].map(([, text]) => text as string);
}

export class S3Door {
  readonly #parts: S3DoorParts;
  readonly #service: ReturnType<typeof s3Service>;

  constructor(parts: S3DoorParts) {
    this.#parts = parts;
    this.#service = s3Service({ clock: parts.clock, random: parts.random, logger: silentLogger, region: "us-east-1" });
  }

  /** It fails with the code that a mount would give. */
  async call(method: string, name: S3Request["operation"], { key = "", query = {}, headers = {}, body }: Call): Promise<Reply> {
    const { mounted, bucket, tenant } = this.#parts;
    const { vfs } = mounted;
    const { ino: root } = await new PathShell(vfs).stat(parentOf(bucket));
    const request: S3Request = {
      id: "simulated",
      operation: name,
      method,
      bucket: nameOf(bucket),
      key,
      query: new Map(Object.entries(query)),
      headers: new Map(Object.entries(headers)),
      body: requestBody(body ?? Buffer.alloc(0)),
      caller: { accessKey: "KEY", user: { uid: 0, gid: 0, pid: 0, groups: [0] }, vfs, root, tenant, isReadOnly: false },
      isPublic: false,
      sourceAddress: "127.0.0.1",
      isSecure: false,
      responseHeaders: {},
      isAbandoned: () => false,
      url: () => "http://gateway/",
    };
    const { operations, interceptors } = this.#service;
    const operation = operations.find((one) => one.name === name);
    assert(operation !== undefined, `the gateway has ${name}`);
    const run = async (at: number, passed: S3Request): Promise<S3Response> =>
      interceptors[at]?.intercept(passed, (next) => run(at + 1, next)) ?? operation.handle(passed);
    try {
      const response = await run(0, request);
      return { headers: { ...request.responseHeaders, ...response.headers }, body: await responseBody(response) };
    } catch (reason) {
      const { code, message, cause } = S3Error.from(reason);
      throw new CfsError(codes[code] ?? "IO", `${name} gets ${code}: ${message} (${String(cause)})`);
    }
  }

  async put(key: string, body: Buffer): Promise<void> {
    await this.call("PUT", "PutObject", { key, body });
  }

  /** As clients do, it aborts an upload that has failed. */
  async putInParts(key: string, body: Buffer): Promise<void> {
    const [uploadId = ""] = fieldsOf(await this.call("POST", "CreateMultipartUpload", { key }), "UploadId");
    try {
      const { headers } = await this.call("PUT", "UploadPart", { key, query: { uploadId, partNumber: "1" }, body });
      const list = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${headers["etag"]}</ETag></Part></CompleteMultipartUpload>`;
      await this.call("POST", "CompleteMultipartUpload", { key, query: { uploadId }, body: Buffer.from(list) });
    } catch (reason) {
      await this.call("DELETE", "AbortMultipartUpload", { key, query: { uploadId } });
      throw reason;
    }
  }

  async copy(from: string, key: string): Promise<void> {
    await this.call("PUT", "CopyObject", { key, headers: { "x-amz-copy-source": `/${nameOf(this.#parts.bucket)}/${from}` } });
  }

  async delete(key: string): Promise<void> {
    await this.call("DELETE", "DeleteObject", { key });
  }

  async get(key: string): Promise<Buffer> {
    return (await this.call("GET", "GetObject", { key })).body;
  }

  async keys(): Promise<string[]> {
    return fieldsOf(await this.call("GET", "ListObjectsV2", { query: { "list-type": "2" } }), "Key");
  }

  async keepVersions(): Promise<void> {
    const body = Buffer.from("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>");
    await this.call("PUT", "PutBucketVersioning", { body });
  }
}
