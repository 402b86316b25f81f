/**
 * A named store whose code is a user's module (module/store-api.ts).
 *
 * Invariant: whatever the module throws becomes a CfsError that names the module. So its TypeError
 * is not taken for a defect of cfs, and its ENOENT not for a missing file of a client.
 */
import { createRequire } from "node:module";
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, ErrorCode, Logger } from "@cfs/core";
import type { OrderedKv } from "@cfs/namespace";
import type { ContentStore, OpenStore, Store, StoreSettings } from "../module/store-api.ts";
import { ModuleKv } from "./module-kv.ts";
import type { NamedStore } from "./named-store.ts";
import type { PackFolders, PackStore } from "./pack-store.ts";

interface ModuleStoreParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

const unlimitedBytes = 2 ** 50;
/** Deleting needs space too, for the metadata and for packs that shrink. */
const reserveBytes = 64 << 20;
const gapBytesMax = 1 << 20;
const passingCodes: readonly unknown[] = ["EAGAIN", "ETIMEDOUT", "ECONNREFUSED", "ECONNRESET", "EHOSTUNREACH"];

async function guarded<Result>(path: string, call: string, work: () => Result | Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (reason) {
    const { code: own, message = String(reason) } = Object(reason) as Partial<NodeJS.ErrnoException>;
    const code: ErrorCode = own === "EBUSY" ? "BUSY" : passingCodes.includes(own) ? "UNREACHABLE" : "IO";
    const details = { next: "check the module and its options; checkStore of the package cfs/store tests it" };
    const why = own === "ERR_REQUIRE_ASYNC_MODULE" ? "a module has await at its top level; move that into the default export" : message;
    throw new CfsError(code, `${call} of the store ${path} has failed: ${why}`, { cause: reason, details });
  }
}

/** By `require`, which also loads ES modules: the bundled program has no `import()`. */
export function loadStoreModule(path: string): Promise<OpenStore> {
  return guarded(path, "the loading", () => {
    const loaded: unknown = createRequire(path)(path);
    const open = (loaded as { default?: unknown } | null)?.default ?? loaded;
    if (typeof open !== "function") throw new Error("its default export must be a function that opens the store");
    return open as OpenStore;
  });
}

export class ModuleStore implements NamedStore, PackStore, PackFolders {
  readonly folders: PackFolders = this;
  readonly packs: PackStore = this;
  readonly users: (() => number)[] = [];
  readonly gapBytesMax: number = gapBytesMax;
  readonly location: string;
  readonly #parts: ModuleStoreParts;
  readonly #store: Store;
  readonly #trees: ModuleKv[] = [];
  readonly #upkeep: Periodic;
  /** A module that waits may have nothing open, and the timers of a Clock hold no process. */
  readonly #alive = setInterval(() => undefined, 3_600_000);
  #freeBytes = unlimitedBytes;

  private constructor(parts: ModuleStoreParts, path: string, store: Store) {
    this.location = path;
    this.#parts = parts;
    this.#store = store;
    this.#upkeep = new Periodic(parts, { intervalMs: 1000, failure: "a store does not report its free space" }, () => this.#measure());
  }

  static async open(
    parts: ModuleStoreParts,
    { path, options, directory }: StoreSettings & { readonly path: string },
    open: OpenStore,
  ): Promise<ModuleStore> {
    await using stack = new AsyncDisposableStack();
    const own = Object(await guarded(path, "the opening", () => open({ options, directory }))) as Store;
    const store = stack.use(new ModuleStore(parts, path, own));
    await store.#measure();
    store.#upkeep.start();
    stack.move();
    return store;
  }

  #measure(): Promise<void> {
    return guarded(this.location, "freeBytes", async () => {
      const bytes = this.#store.freeBytes === undefined ? Infinity : await this.#store.freeBytes();
      if (typeof bytes !== "number" || Number.isNaN(bytes)) throw new Error("the result is no number");
      this.#freeBytes = Math.floor(Math.min(unlimitedBytes, Math.max(0, bytes - reserveBytes)));
    });
  }

  freeBytes(): number {
    return this.#freeBytes;
  }

  get isFull(): boolean {
    return this.#freeBytes === 0;
  }

  #lacks(member: string, key: string): CfsError {
    return new CfsError("INVALID", `the store ${this.location} has no ${member}`, {
      details: { next: `name another store as "${key}" of the share` },
    });
  }

  async metadataOf(tree: string): Promise<OrderedKv> {
    const records = await guarded(this.location, "openMetadata", () => this.#store.openMetadata?.(tree));
    if (typeof records?.commit !== "function") throw this.#lacks("openMetadata that returns load and commit", "metadata");
    const kv = new ModuleKv({ ...this.#parts, commit: (changes) => guarded(this.location, "commit", () => records.commit(changes)) });
    await guarded(this.location, "load", () => kv.load(records));
    this.#trees.push(kv);
    return kv;
  }

  async logPlaceOf(): Promise<null> {
    return null;
  }

  async #withContent<Result>(call: keyof ContentStore, work: (content: ContentStore) => Result | Promise<Result>): Promise<Result> {
    const { content } = this.#store;
    // All four, so that the start fails, and not the first read.
    if (!content || (["put", "get", "delete", "list"] as const).some((name) => typeof content[name] !== "function"))
      throw this.#lacks("content with put, get, delete and list", "content");
    return guarded(this.location, call, () => work(content));
  }

  put(name: string, views: readonly Uint8Array[]): Promise<void> {
    return this.#withContent("put", (content) => content.put(name, Buffer.concat(views)));
  }

  read(name: string, offsetBytes: number, target: Uint8Array): Promise<number | null> {
    return this.#withContent("get", async (content) => {
      const bytes = await content.get(name, offsetBytes, target.length);
      if (bytes === null) return null;
      if (!(bytes instanceof Uint8Array) || bytes.length > target.length)
        throw new Error(`the result is neither null nor up to ${target.length} bytes`);
      target.set(bytes);
      return bytes.length;
    });
  }

  delete(name: string): Promise<void> {
    return this.#withContent("delete", (content) => content.delete(name));
  }

  mark(name: string, text: string): Promise<void> {
    return this.put(name, [Buffer.from(text)]);
  }

  async has(name: string): Promise<boolean> {
    return (await this.read(name, 0, new Uint8Array(1))) !== null;
  }

  namesIn(folder: string): Promise<string[]> {
    return this.#withContent("list", async (content) => {
      const names: string[] = [];
      // The gateway deletes what it finds here, so a sloppy listing must not reach other trees.
      for await (const name of content.list(`${folder}/`)) if (name.startsWith(`${folder}/`)) names.push(name);
      return names;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    using _alive = this.#alive;
    await this.#upkeep.close();
    for (const tree of this.#trees) await tree.close();
    await guarded(this.location, "close", () => this.#store.close?.());
  }
}
