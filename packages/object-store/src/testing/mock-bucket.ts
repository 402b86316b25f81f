/**
 * A bucket on loopback, for tests of origins. It computes millions of keys and objects of any size,
 * counts its requests, and can misbehave.
 */
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout } from "node:timers/promises";
import { MockWrites, versionOfBytes } from "./mock-writes.ts";
import type { MockVersion } from "./mock-writes.ts";

export interface MockRequest {
  readonly kind: "list" | "versions" | "head" | "get" | "other";
  /** Or the prefix. */
  readonly key: string;
  /** Of a listing that goes on. */
  readonly token: string | null;
}

/**
 * "short": half of the body, then the end. "careless": a GET ignores `If-Match`. "mute": a change
 * takes effect, and gets no answer.
 */
export type MockFault = "deny" | "fail" | "short" | "careless" | "mute" | null;

/** A prime, so that no two aligned blocks are equal. No byte is zero. */
const poolBytes = 1_048_573;
let pool: Buffer | null = null;

/** The content of an object that was put with a size. */
export function computedBytes(key: string, offsetBytes: number, lengthBytes: number): Buffer {
  let state = 1;
  pool ??= Buffer.from(
    Uint8Array.from({ length: poolBytes }, () => (state = Math.imul(state ^ (state >>> 15), 0x2c1b_3c6d) + 1) >>> 24 || 1),
  );
  const bytes = Buffer.allocUnsafe(lengthBytes);
  const first = hash("md5", key, "buffer").readUInt32BE(0) + offsetBytes;
  for (let at = 0; at < lengthBytes;) at += pool.copy(bytes, at, (first + at) % poolBytes);
  return bytes;
}

function versionOf(key: string, content: Uint8Array | number): MockVersion {
  if (typeof content === "number")
    return { etag: hash("md5", `${key} ${content}`), sizeBytes: content, bytesAt: (...range) => computedBytes(key, ...range) };
  return versionOfBytes(content);
}

const modified = new Date("2026-01-02T03:04:05Z");
const encoded = (key: string): string => encodeURIComponent(key).replaceAll("%20", "+").replaceAll("%2F", "/");
const factsOf = (key: string, { etag, sizeBytes }: MockVersion): string =>
  `<Key>${encoded(key)}</Key><ETag>"${etag}"</ETag><Size>${sizeBytes}</Size><LastModified>${modified.toISOString()}</LastModified>`;

/** The first index whose key is `from` or later. */
function search(count: number, keyAt: (index: number) => string, from: string): number {
  let [begin, end] = [0, count];
  while (begin < end) {
    const middle = Math.floor((begin + end) / 2);
    if (keyAt(middle) < from) begin = middle + 1;
    else end = middle;
  }
  return begin;
}

export class MockBucket {
  /** Gives a child process the credentials, and no way to look for others. */
  static readonly env: Readonly<Record<string, string>> = {
    AWS_ACCESS_KEY_ID: "mock",
    AWS_SECRET_ACCESS_KEY: "mock",
    AWS_EC2_METADATA_DISABLED: "true",
  };
  readonly counts: Record<MockRequest["kind"], number> = { list: 0, versions: 0, head: 0, get: 0, other: 0 };
  sentBytes = 0;
  delayMs = 0;
  pageKeys = 1_000;
  keepsVersions = false;
  isWritable = false;
  /** The keys of cfs may read tags, ACLs and the default lock. */
  showsAttributes = true;
  /** Of new objects, in the mode GOVERNANCE. */
  defaultLockDays = 0;
  readonly writes: MockWrites = new MockWrites({ get: (key) => this.objectAt(key), set: (...what) => this.#set(...what) });
  /** Further keys, which must rise with their index. */
  computed: { readonly count: number; readonly keyAt: (index: number) => string; readonly sizeBytes: number } | null = null;
  /** The request waits for a promise. */
  faultOf: (request: MockRequest) => MockFault | Promise<MockFault> = () => null;
  readonly #server: Server = createServer((request, response) => void this.#answer(request, response).catch(() => response.destroy()));
  readonly #current = new Map<string, MockVersion>();
  readonly #versions = new Map<string, MockVersion[]>();
  #sorted: readonly string[] | null = null;

  static async start(port = 0): Promise<MockBucket> {
    const bucket = new MockBucket();
    await once(bucket.#server.listen(port, "127.0.0.1"), "listening");
    return bucket;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  get requestCount(): number {
    return Object.values(this.counts).reduce((sum, count) => sum + count, 0);
  }

  /** A number is the size of computed content. Null deletes. */
  put(key: string, content: Uint8Array | number | null, headers: IncomingHttpHeaders = {}): void {
    this.#set(key, content === null ? null : { ...versionOf(key, content), headers });
  }

  /** Without the computed keys. */
  get objects(): Record<string, Buffer> {
    return Object.fromEntries([...this.#current].map(([key, { bytesAt, sizeBytes }]) => [key, Buffer.from(bytesAt(0, sizeBytes))]));
  }

  #set(key: string, version: MockVersion | null): void {
    if (version === null || !this.#current.has(key)) this.#sorted = null;
    if (version === null) return void this.#current.delete(key);
    this.#current.set(key, version);
    if (this.keepsVersions) this.#versions.set(key, [...(this.#versions.get(key) ?? []), version]);
  }

  #firstKey(from: string): string | undefined {
    const sorted = (this.#sorted ??= [...this.#current.keys()].sort());
    const { count = 0, keyAt = String } = this.computed ?? {};
    const index = search(count, keyAt, from);
    const own = sorted[search(sorted.length, (at) => sorted[at] as string, from)];
    return index < count && (own === undefined || keyAt(index) < own) ? keyAt(index) : own;
  }

  objectAt(key: string): MockVersion | undefined {
    const isComputed = this.computed !== null && !this.#current.has(key) && this.#firstKey(key) === key;
    return isComputed ? versionOf(key, this.computed?.sizeBytes ?? 0) : this.#current.get(key);
  }

  #listing(query: URLSearchParams): string {
    const prefix = query.get("prefix") ?? "";
    const countMax = Math.min(this.pageKeys, Number(query.get("max-keys") ?? 1_000));
    const items: string[] = [];
    let key = this.#firstKey(Buffer.from(query.get("continuation-token") ?? "", "hex").toString() || prefix);
    while (key?.startsWith(prefix) === true && items.length < countMax) {
      const end = query.has("delimiter") ? key.indexOf("/", prefix.length) : -1;
      if (end < 0) items.push(`<Contents>${factsOf(key, this.objectAt(key) as MockVersion)}</Contents>`);
      else items.push(`<CommonPrefixes><Prefix>${encoded(key.slice(0, end + 1))}</Prefix></CommonPrefixes>`);
      key = this.#firstKey(end < 0 ? `${key}\0` : `${key.slice(0, end)}0`);
    }
    const token =
      key?.startsWith(prefix) === true ? `<NextContinuationToken>${Buffer.from(key).toString("hex")}</NextContinuationToken>` : "";
    const head = `<Name>bucket</Name><EncodingType>url</EncodingType><IsTruncated>${token !== ""}</IsTruncated>${token}`;
    return `<ListBucketResult>${head}${items.join("")}</ListBucketResult>`;
  }

  #attributes(part: string, key: string): string {
    const { "x-amz-tagging": tags = "", "x-amz-acl": acl, "x-amz-grant-read": readers = "" } = this.objectAt(key)?.headers ?? {};
    if (part === "object-lock") {
      const rule = `<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>${this.defaultLockDays}</Days></DefaultRetention></Rule>`;
      return `<ObjectLockConfiguration>${this.defaultLockDays > 0 ? rule : ""}</ObjectLockConfiguration>`;
    }
    const pairs = [...new URLSearchParams(String(tags))].map(([name, value]) => `<Tag><Key>${name}</Key><Value>${value}</Value></Tag>`);
    if (part === "tagging") return `<Tagging><TagSet>${pairs.join("")}</TagSet></Tagging>`;
    const grant = (grantee: string, permission: string): string =>
      `<Grant><Grantee>${grantee}</Grantee><Permission>${permission}</Permission></Grant>`;
    const grants = [
      grant("<ID>owner</ID>", "FULL_CONTROL"),
      acl === "public-read" ? grant("<URI>http://acs.amazonaws.com/groups/global/AllUsers</URI>", "READ") : "",
      ...[...String(readers).matchAll(/id="(\w+)"/g)].map(([, id]) => grant(`<ID>${id}</ID>`, "READ")),
    ];
    return `<AccessControlPolicy><Owner><ID>owner</ID></Owner><AccessControlList>${grants.join("")}</AccessControlList></AccessControlPolicy>`;
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url = "", method = "", headers } = request;
    const { pathname, searchParams: query } = new URL(url, this.endpoint);
    const [, name, ...parts] = pathname.split("/");
    const path = decodeURIComponent(parts.join("/"));
    const ofBucket = query.has("versions") ? "versions" : "list";
    const part = ["tagging", "acl", "object-lock"].find((one) => query.has(one));
    const kind = method === "HEAD" || part !== undefined ? "head" : method !== "GET" ? "other" : path === "" ? ofBucket : "get";
    const key = path || (query.get("prefix") ?? "");
    const refuse = (status: number, code: string): void => void response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
    this.counts[kind]++;
    const body = Buffer.concat(kind === "other" ? await request.toArray() : []);
    const fault = await this.faultOf({ kind, key, token: query.get("continuation-token") });
    if (this.delayMs > 0) await setTimeout(this.delayMs);
    if (headers.authorization?.includes("Credential=mock/") !== true) return refuse(403, "InvalidAccessKeyId");
    if (name !== "bucket") return refuse(404, "NoSuchBucket");
    if (fault === "deny" || (kind === "other" && !this.isWritable)) return refuse(403, "AccessDenied");
    if (fault === "fail") return refuse(503, "ServiceUnavailable");
    if (kind === "other") {
      const answer = this.writes.answer({ method, key, query, headers, body });
      if (fault === "mute") return void response.destroy();
      return void response.writeHead(answer.status, answer.etag === undefined ? {} : { ETag: `"${answer.etag}"` }).end(answer.body);
    }
    if (part !== undefined) return this.showsAttributes ? void response.end(this.#attributes(part, key)) : refuse(403, "AccessDenied");
    if (kind === "list") return void response.end(this.#listing(query));
    const versions = this.#versions.get(key) ?? [];
    if (kind === "versions") {
      const items = versions.map((version, id) => `<Version>${factsOf(key, version)}<VersionId>${id}</VersionId></Version>`);
      return void response.end(`<ListVersionsResult><EncodingType>url</EncodingType>${items.join("")}</ListVersionsResult>`);
    }
    const object = query.has("versionId") ? versions[Number(query.get("versionId"))] : this.objectAt(key);
    if (object === undefined) return refuse(404, "NoSuchKey");
    const facts = { ...object.headers, ETag: `"${object.etag}"`, "Last-Modified": modified.toUTCString() };
    if (kind === "head") return void response.writeHead(200, { ...facts, "Content-Length": object.sizeBytes }).end();
    if (fault !== "careless" && (headers["if-match"] ?? facts.ETag) !== facts.ETag) return refuse(412, "PreconditionFailed");
    const [, first = "0", last] = /^bytes=(\d+)-(\d*)$/.exec(headers.range ?? "") ?? [];
    const [begin, end] = [Number(first), Math.min(object.sizeBytes, last ? Number(last) + 1 : Infinity)];
    if (begin >= end && headers.range !== undefined) return refuse(416, "InvalidRange");
    const range = headers.range !== undefined && { "Content-Range": `bytes ${begin}-${end - 1}/${object.sizeBytes}` };
    response.writeHead(range === false ? 200 : 206, { ...facts, ...range, "Content-Length": end - begin });
    if (fault === "short") return void response.write(object.bytesAt(begin, (end - begin) >> 1), () => response.destroy());
    for (let at = begin; at < end && !response.destroyed; at += 1 << 20) {
      const bytes = object.bytesAt(at, Math.min(1 << 20, end - at));
      this.sentBytes += bytes.length;
      await new Promise((resolve) => response.write(bytes, resolve));
    }
    response.end();
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}
