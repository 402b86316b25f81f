/**
 * The operations on objects and buckets without HTTP, on a server in memory. Nothing here reads the
 * machine's clock or uses a socket, so one seed decides a whole run.
 */
import { hash } from "node:crypto";
import { type InodeNumber, type Name, rootInode, silentLogger, systemRandom } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { MemoryRemote, MemoryServer } from "@cfs/testkit";
import { type Attributes, CachedVfs, namesIn, type NewNode } from "@cfs/vfs";
import { bucketOperations } from "../buckets/bucket-operations.ts";
import { ObjectKeys } from "../encryption/object-keys.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import type { RequestBody } from "../http/request-body.ts";
import { type OperationName, routes } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { objectOperations } from "../objects/object-operations.ts";
import { Store } from "../store/store.ts";
import { superuser } from "../store/walk.ts";

export interface Call {
  /** The default is `box`. */
  readonly bucket?: string;
  readonly key?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly query?: Readonly<Record<string, string>>;
  /** A function runs between two pieces, and may throw. */
  readonly body?: string | Buffer | readonly (Buffer | (() => unknown))[];
  /** The default is 1000. */
  readonly uid?: number;
  /** Runs after each piece of the response. */
  readonly onPiece?: () => unknown;
}

export interface Reply {
  readonly status: number;
  /** Of an error. */
  readonly code: string | null;
  readonly headers: NonNullable<S3Response["headers"]>;
  readonly text: string;
}

function bodyOf(body: Call["body"] = []): RequestBody {
  const pieces = typeof body === "string" || Buffer.isBuffer(body) ? [Buffer.from(body)] : body;
  const whole = Buffer.concat(pieces.filter((piece) => typeof piece !== "function"));
  return {
    sizeBytes: null,
    algorithm: null,
    bytes: () => Promise.resolve(whole),
    async pour(sink) {
      for (const piece of pieces) await (typeof piece === "function" ? piece() : sink(piece));
      return { sizeBytes: whole.length, md5: hash("md5", whole), checksum: null };
    },
  };
}

async function textOf({ body = "" }: S3Response, onPiece: Call["onPiece"]): Promise<string> {
  if (typeof body === "string" || body instanceof Uint8Array) return Buffer.from(body).toString();
  let text = "";
  try {
    await body.send(async (bytes, onSent) => {
      text += Buffer.from(bytes).toString();
      onSent?.();
      await onPiece?.();
    });
  } finally {
    await body.close();
  }
  return text;
}

export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Its vfs also serves as a mount. The root of the file system holds the buckets. */
export class DirectGateway {
  readonly remote: MemoryRemote;
  readonly vfs: CachedVfs;
  readonly store: Store = new Store(new ObjectKeys({ random: systemRandom() }));
  readonly clock: ManualClock;
  readonly #operations: readonly Operation[] = [...objectOperations(this.store), ...bucketOperations(this.store, "us-east-1")];

  constructor(server: MemoryServer, clock: ManualClock = new ManualClock({ tickMs: 1 })) {
    this.clock = clock;
    this.remote = server.connect();
    this.vfs = new CachedVfs({ remote: this.remote, clock, logger: silentLogger });
  }

  /** Opens the root to all users, and makes the bucket `box` of user 1000. */
  async prepare(): Promise<this> {
    await this.vfs.setAttributes(rootInode, { mode: 0o1777 }, superuser);
    await this.call("CreateBucket");
    return this;
  }

  async call(operation: OperationName, call: Call = {}): Promise<Reply> {
    const { bucket = "box", key = "", uid = 1000 } = call;
    const user = { uid, gid: uid, pid: 0, groups: [uid] };
    const request: S3Request = {
      id: "test",
      operation,
      method: routes[operation].method,
      bucket,
      key,
      query: new Map(Object.entries(call.query ?? {})),
      headers: new Map(Object.entries(call.headers ?? {})),
      body: bodyOf(call.body),
      caller: { accessKey: "TEST", user, vfs: this.vfs, root: rootInode, tenant: null, isReadOnly: false },
      isPublic: false,
      sourceAddress: "127.0.0.1",
      isSecure: false,
      responseHeaders: {},
      isAbandoned: () => false,
      url: () => "http://gateway/",
    };
    try {
      const response = await (this.#operations.find(({ name }) => name === operation) as Operation).handle(request);
      return { status: response.status ?? 200, code: null, headers: response.headers ?? {}, text: await textOf(response, call.onPiece) };
    } catch (reason) {
      const { status, code, headers, message } = S3Error.from(reason);
      return { status, code, headers, text: message };
    }
  }

  put(key: string, body: Call["body"], more: Call = {}): Promise<Reply> {
    return this.call("PutObject", { key, body: body ?? "", ...more });
  }

  get(key: string, more: Call = {}): Promise<Reply> {
    return this.call("GetObject", { key, ...more });
  }

  delete(key: string, more: Call = {}): Promise<Reply> {
    return this.call("DeleteObject", { key, ...more });
  }

  /** `path` begins with the name of a bucket. */
  async stat(path: string): Promise<Attributes> {
    let found = (await this.vfs.getAttributes(rootInode)).attributes;
    for (const name of path.split("/").filter(Boolean)) {
      found = (await this.vfs.lookup(found.ino, name as Name, superuser)).attributes;
      this.vfs.forget(found.ino, 1);
    }
    return found;
  }

  async make(path: string, node: Partial<NewNode> = {}, uid = 1000): Promise<InodeNumber> {
    const at = path.lastIndexOf("/") + 1;
    const { ino } = await this.stat(path.slice(0, at));
    const whole: NewNode = { kind: "file", mode: 0o755, umask: 0, rdev: 0, target: null, ...node };
    const { attributes } = await this.vfs.makeNode(ino, path.slice(at) as Name, whole, { uid, gid: uid, pid: 0, groups: null });
    this.vfs.forget(attributes.ino, 1);
    return attributes.ino;
  }

  /** Writes in place, as a program on a mount does. */
  async write(path: string, text: string, offsetBytes = 0): Promise<void> {
    const { handle } = await this.vfs.open((await this.stat(path)).ino, 1, superuser);
    await this.vfs.write(handle, offsetBytes, Buffer.from(text), { killSetId: false, fromPageCache: false });
    await this.vfs.release(handle);
  }

  /** All paths below a directory, sorted. Those of directories end with a slash. */
  async tree(path = "box"): Promise<string[]> {
    const paths: string[] = [];
    for (const name of await namesIn(this.vfs, (await this.stat(path)).ino, superuser)) {
      if (name === "." || name === "..") continue;
      if ((await this.stat(`${path}/${name}`)).kind !== "directory") paths.push(name);
      else paths.push(`${name}/`, ...(await this.tree(`${path}/${name}`)).map((below) => `${name}/${below}`));
    }
    return paths.toSorted();
  }
}

/** A gateway keeps a lease for its turn, which takes time. */
export async function whileTimePasses<T>(clock: ManualClock, work: Promise<T>): Promise<T> {
  let isDone = false;
  const done = work.finally(() => (isDone = true));
  // The failure is thrown at the end.
  done.catch(() => undefined);
  while (!isDone) {
    clock.advance(1);
    await turn();
  }
  return done;
}
