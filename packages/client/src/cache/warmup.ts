/**
 * One run of `cfs warmup --local`. It walks the tree twice: to count, and then to fill the cache.
 * Between the two, the servers fetch the files of origins, because only stored blocks have names.
 *
 * Invariant: it opens each file as its caller. A tree that cannot fit evicts and unpins nothing.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, formatBytes, inParallel, namedBlockBytes } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ApplyResult, Attributes, BrowsingVfs, Caller, Vfs } from "@cfs/vfs";
import type { BlockCache } from "./block-cache.ts";
import { blockCountOf } from "./file-blocks.ts";
import { FileWalk, visitsMax } from "./file-walk.ts";

export interface WarmupCall {
  readonly caller: Caller;
  readonly signal: AbortSignal;
  readonly progress: (value: WarmupProgress) => void;
}

export interface WarmupParts {
  /** As the kernel sees it: its root is the top of the mount. */
  readonly shown: Vfs;
  readonly browsing: BrowsingVfs;
  readonly cache: BlockCache;
}

export type WarmupProgress =
  | { readonly phase: "counting"; readonly doneCount: number; readonly totalCount: null }
  | { readonly phase: "caching"; readonly doneBytes: number; readonly totalBytes: number };

/** The paths of problems begin at the path of the call. */
export interface WarmupResult extends Pick<ApplyResult, "problems" | "problemCount"> {
  /** Files that the cache has now. */
  readonly fileCount: number;
  readonly cachedBytes: number;
  readonly fetchedBytes: number;
  /** Files that come with their attributes, and have no blocks. */
  readonly tinyCount: number;
}

const tinyBytesMax = 4096;
/** The limit of the store. */
const pinnedShareMax = 0.9;
const problemsMax = 100;
/** Further files with several names count once for each name. */
const linkedMax = 1 << 20;
const progressMs = 100;
const retryMs = 500;
const retriesOfFileMax = 20;
const fetchesAtOnce = 4;
const unsettledText = "it is being written, or the servers have not packed it yet; repeat the command later";
const unkeptText = "the servers have not kept its bytes from the bucket; see: cfs admin origin status";

export class Warmup {
  readonly #parts: WarmupParts;
  readonly #call: WarmupCall;
  readonly #pin: string | undefined;
  readonly #full = new AbortController();
  readonly #signal: AbortSignal;
  readonly #counts = { fileCount: 0, cachedBytes: 0, fetchedBytes: 0, tinyCount: 0, problemCount: 0 };
  #doneBytes = 0;
  #roomBytes = 0;
  /** For all files together, so that many unsettled ones take no longer than a few. */
  #retriesLeft = visitsMax * retriesOfFileMax;

  constructor(parts: WarmupParts, call: WarmupCall, pin: string | undefined) {
    this.#parts = parts;
    this.#call = call;
    this.#pin = pin;
    this.#signal = AbortSignal.any([call.signal, this.#full.signal]);
  }

  async run(path: readonly Name[]): Promise<WarmupResult> {
    const { shown: vfs, cache } = this.#parts;
    const { caller, progress } = this.#call;
    // Only what the servers have can be cached.
    await vfs.whenDurable();
    const { totalBytes, dataBytes, hasOrigin } = await this.#count(path);
    this.#mustFit(dataBytes);
    // The pin must not keep what the path no longer has.
    if (this.#pin !== undefined) await cache.store.unpin(this.#pin);
    using _reports = setInterval(() => progress({ phase: "caching", doneBytes: this.#doneBytes, totalBytes }), progressMs);
    const problems: WarmupResult["problems"][number][] = [];
    const onProblem = (names: readonly Name[], { code, text }: CfsError): void => {
      const below = Buffer.from(names.slice(path.length).join("/"), "latin1").toString();
      if (this.#counts.problemCount++ < problemsMax) problems.push({ path: below, code, message: text });
    };
    // The next walk meets the same problems.
    if (hasOrigin)
      await new FileWalk({ vfs, caller, signal: this.#signal, visit: (file) => this.#fetch(file), onProblem: () => undefined }).run(path);
    await new FileWalk({ vfs, caller, signal: this.#signal, visit: (file) => this.#visit(file), onProblem }).run(path);
    this.#signal.throwIfAborted();
    return { ...this.#counts, problems };
  }

  #mustFit(dataBytes: number): void {
    const { sizeBytes, usedBytes, freeBytes, pinnedBytes, trouble } = this.#parts.cache.status;
    // Its disk can be smaller. A store that has failed, or has only begun, does not know that.
    const heldBytes = Math.min(sizeBytes, usedBytes + freeBytes) || sizeBytes;
    const limitBytes = this.#pin === undefined ? heldBytes : Math.min(heldBytes, pinnedShareMax * sizeBytes);
    this.#roomBytes = heldBytes - pinnedBytes;
    if (dataBytes <= limitBytes) return;
    const limit = `${this.#pin === undefined ? "holds" : "can pin"} ${formatBytes(limitBytes)}`;
    const next = trouble || "name a part of them, or mount with a larger --cache-size on a disk with that much free space";
    throw new CfsError("NO_SPACE", `the files have ${formatBytes(dataBytes)}, and the cache ${limit}`, { details: { next } });
  }

  async #count(path: readonly Name[]): Promise<{ readonly totalBytes: number; readonly dataBytes: number; readonly hasOrigin: boolean }> {
    const { caller, signal, progress } = this.#call;
    const sums = { doneCount: 0, totalBytes: 0, dataBytes: 0, hasOrigin: false };
    const linked = new Set<InodeNumber | bigint>();
    const visit = ({ ino, shownIno, nlink, sizeBytes, allocatedBytes, hasOrigin }: Attributes): void => {
      sums.hasOrigin ||= hasOrigin === true;
      sums.doneCount++;
      sums.totalBytes += sizeBytes;
      if (sizeBytes > tinyBytesMax && !linked.has(shownIno ?? ino)) sums.dataBytes += Math.min(sizeBytes, allocatedBytes);
      if (nlink > 1 && linked.size < linkedMax) linked.add(shownIno ?? ino);
    };
    using _reports = setInterval(() => progress({ phase: "counting", doneCount: sums.doneCount, totalCount: null }), progressMs);
    // The second walk meets the same problems.
    await new FileWalk({ vfs: this.#parts.shown, caller, signal, visit, onProblem: () => undefined }).run(path);
    signal.throwIfAborted();
    return sums;
  }

  /** One byte makes a server fetch its whole block. */
  async #fetch({ ino, hasOrigin }: Attributes): Promise<void> {
    if (hasOrigin !== true) return;
    const { browsing } = this.#parts;
    const { handle } = await browsing.open(ino, 0, this.#call.caller);
    try {
      const file = await browsing.storedFile(handle);
      if (file === null) return;
      await inParallel(Array.from({ length: blockCountOf(file) }).keys(), fetchesAtOnce, async (index) => {
        this.#signal.throwIfAborted();
        (await file.fetch(index * namedBlockBytes, 1)).release();
      });
    } finally {
      await browsing.release(handle);
    }
  }

  async #visit(attributes: Attributes): Promise<void> {
    const { browsing } = this.#parts;
    const { handle } = await browsing.open(attributes.ino, 0, this.#call.caller);
    try {
      for (let retryCount = 0; !(await this.#warm(handle, attributes)); retryCount++) {
        if (retryCount === retriesOfFileMax || this.#retriesLeft-- <= 0)
          throw new CfsError("AGAIN", attributes.hasOrigin === true ? unkeptText : unsettledText);
        await delay(retryMs);
        this.#signal.throwIfAborted();
      }
    } finally {
      this.#doneBytes += attributes.sizeBytes;
      await browsing.release(handle);
    }
  }

  /** False if the file has not settled. */
  async #warm(handle: number, { sizeBytes, allocatedBytes }: Attributes): Promise<boolean> {
    const file = await this.#parts.browsing.storedFile(handle);
    if (file === null) {
      const isTiny = Math.min(sizeBytes, allocatedBytes) <= tinyBytesMax;
      if (isTiny) this.#counts.tinyCount++;
      return isTiny;
    }
    let seenBytes = 0;
    const onBytes = (bytes: number, isFetched: boolean): void => {
      seenBytes += bytes;
      this.#doneBytes += bytes;
      if (isFetched) this.#counts.fetchedBytes += bytes;
      // From here on it would evict its own beginning.
      if (this.#pin === undefined && this.#counts.fetchedBytes > this.#roomBytes) this.#giveUp();
    };
    const warmed = this.#parts.cache.warm(file, { pin: this.#pin, signal: this.#signal, onBytes });
    const outcome = await warmed.finally(() => (this.#doneBytes -= seenBytes));
    if (outcome === "full") this.#giveUp();
    this.#signal.throwIfAborted();
    if (outcome !== "cached") return false;
    this.#counts.fileCount++;
    this.#counts.cachedBytes += file.sizeBytes;
    return true;
  }

  #giveUp(): void {
    const { trouble, pinnedBytes, sizeBytes } = this.#parts.cache.status;
    if (trouble !== "") return this.#full.abort(new CfsError("IO", trouble));
    const why = `${formatBytes(pinnedBytes)} of its ${formatBytes(sizeBytes)} are pinned`;
    const rest = this.#pin === undefined ? "" : "; a part of this path stays pinned until --unpin";
    const next = `remove pins (--pins lists them), free space on its disk, or mount with a larger --cache-size${rest}`;
    this.#full.abort(new CfsError("NO_SPACE", `the cache does not take all files: ${why}`, { details: { next } }));
  }
}
