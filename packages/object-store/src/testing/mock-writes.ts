/**
 * The requests that change a mock of a bucket: PUT, DELETE and uploads in parts, with conditions.
 */
import { hash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";

export interface MockVersion {
  readonly etag: string;
  readonly sizeBytes: number;
  readonly bytesAt: (offsetBytes: number, lengthBytes: number) => Uint8Array;
  /** Its type, metadata, encryption, tags, lock and ACL, as they were sent. */
  readonly headers?: IncomingHttpHeaders;
}

export interface MockWrite {
  readonly method: string;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface MockAnswer {
  readonly status: number;
  readonly etag?: string;
  readonly body?: string;
}

export interface MockObjects {
  get(key: string): MockVersion | undefined;
  set(key: string, version: MockVersion | null): void;
}

export function versionOfBytes(bytes: Uint8Array): MockVersion {
  return { etag: hash("md5", bytes), sizeBytes: bytes.length, bytesAt: (at, length) => bytes.subarray(at, at + length) };
}

const refusal = (status: number, code: string): MockAnswer => ({ status, body: `<Error><Code>${code}</Code></Error>` });
const keptNames = /^(content-(type|encoding)$|cache-control|x-amz-(meta-|server-side|tagging|object-lock|acl|grant-))/;
const keptOf = (headers: IncomingHttpHeaders): IncomingHttpHeaders =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => keptNames.test(name)));

export class MockWrites {
  /** The method whose conditions it ignores. POST completes an upload in parts. */
  carelessMethod: string | null = null;
  readonly uploads: Map<string, { readonly headers: IncomingHttpHeaders; readonly parts: Uint8Array[] }> = new Map();
  readonly #objects: MockObjects;
  #uploadCount = 0;

  constructor(objects: MockObjects) {
    this.#objects = objects;
  }

  answer(write: MockWrite): MockAnswer {
    const { method, query, headers, body } = write;
    if (query.has("uploads")) {
      this.uploads.set(String(++this.#uploadCount), { headers: keptOf(headers), parts: [] });
      return {
        status: 200,
        body: `<InitiateMultipartUploadResult><UploadId>${this.#uploadCount}</UploadId></InitiateMultipartUploadResult>`,
      };
    }
    const uploadId = query.get("uploadId");
    if (uploadId === null && "x-amz-copy-source" in headers) return this.#copy(write);
    if (uploadId === null) return this.#change(write, method === "DELETE" ? null : { ...versionOfBytes(body), headers: keptOf(headers) });
    const upload = this.uploads.get(uploadId);
    if (upload === undefined) return refusal(404, "NoSuchUpload");
    if (method === "PUT") return this.#addPart(write, upload.parts);
    if (method === "DELETE") return { status: this.uploads.delete(uploadId) ? 204 : 404 };
    const sums = Buffer.from(
      body
        .toString()
        .match(/[\da-f]{32}/g)
        ?.join("") ?? "",
      "hex",
    );
    const [whole, etag] = [Buffer.concat(upload.parts), `${hash("md5", sums)}-${upload.parts.length}`];
    const answer = this.#change(write, {
      etag,
      sizeBytes: whole.length,
      bytesAt: (at, length) => whole.subarray(at, at + length),
      headers: upload.headers,
    });
    if (answer.status !== 200) return answer;
    this.uploads.delete(uploadId);
    return { status: 200, body: `<CompleteMultipartUploadResult><ETag>"${etag}"</ETag></CompleteMultipartUploadResult>` };
  }

  #sourceOf(headers: IncomingHttpHeaders): MockVersion | undefined {
    return this.#objects.get(decodeURIComponent(String(headers["x-amz-copy-source"]).replace(/^\/?[^/]+\//, "")));
  }

  #copy({ key, headers }: MockWrite): MockAnswer {
    const source = this.#sourceOf(headers);
    if (source === undefined) return refusal(404, "NoSuchKey");
    this.#objects.set(key, { ...source, headers: keptOf(headers) });
    return { status: 200, body: `<CopyObjectResult><ETag>"${source.etag}"</ETag></CopyObjectResult>` };
  }

  #addPart({ query, headers, body }: MockWrite, parts: Uint8Array[]): MockAnswer {
    const at = Number(query.get("partNumber")) - 1;
    if (!("x-amz-copy-source" in headers)) return { status: 200, etag: hash("md5", (parts[at] = body)) };
    const source = this.#sourceOf(headers);
    if (source === undefined) return refusal(404, "NoSuchKey");
    if (headers["x-amz-copy-source-if-match"] !== `"${source.etag}"`) return refusal(412, "PreconditionFailed");
    const [first = 0, last = source.sizeBytes - 1] = String(headers["x-amz-copy-source-range"]).match(/\d+/g)?.map(Number) ?? [];
    const etag = hash("md5", (parts[at] = source.bytesAt(first, last + 1 - first)));
    return { status: 200, body: `<CopyPartResult><ETag>"${etag}"</ETag></CopyPartResult>` };
  }

  #change({ method, key, headers }: MockWrite, version: MockVersion | null): MockAnswer {
    const [old, wanted] = [this.#objects.get(key), headers["if-match"]];
    if (method !== this.carelessMethod) {
      if (wanted !== undefined && old === undefined) return refusal(404, "NoSuchKey");
      if (old !== undefined && (headers["if-none-match"] === "*" || (wanted ?? `"${old.etag}"`) !== `"${old.etag}"`))
        return refusal(412, "PreconditionFailed");
    }
    this.#objects.set(key, version);
    return version === null ? { status: 204 } : { status: 200, etag: version.etag };
  }
}
