/**
 * One mounted file system: requests from the kernel become calls of a Vfs, its results become
 * replies.
 *
 * States: starting (before INIT) → serving → ended. A session that takes over from a dead process
 * starts in serving.
 * Invariant: every request but FORGET, BATCH_FORGET, INTERRUPT and NOTIFY_REPLY is answered exactly
 * once; results that are there at once go out in the flush of their batch, promised ones in one
 * flush at the end of the turn in which they settle.
 * Source: Documentation/filesystems/fuse of the kernel, and its fs/fuse/dev.c for INTERRUPT.
 */
import { CfsError, ChurnMap, type Clock, type InodeNumber, type Logger } from "@cfs/core";
import type { Awaitable, Invalidation, Vfs } from "@cfs/vfs";
import { waitOfChange } from "./awaited-change.ts";
import { holdsFileLock, idsOf } from "./callers.ts";
import type { Context, Operation, ReplyWith, Undo, Wait } from "./context.ts";
import type { Device } from "./device.ts";
import { DirectWrites } from "./direct-writes.ts";
import { PagePool } from "./direntries.ts";
import { nodeOf } from "./encode.ts";
import { errno, errnoOf } from "./errno.ts";
import { FailedWrites } from "./failed-writes.ts";
import { decodeInit, encodeInit, negotiate, type Negotiated } from "./init.ts";
import { Interrupts } from "./interrupts.ts";
import { Invalidator } from "./invalidate.ts";
import type { KeptRequests } from "./kept-requests.ts";
import { KernelNames } from "./kernel-names.ts";
import { KernelSizes } from "./kernel-sizes.ts";
import { folioBytesMaxOf } from "./kernel-traits.ts";
import { afterChange } from "./made-changes.ts";
import { givesBack, operations } from "./operations/table.ts";
import { completeOptions, type SessionOptions } from "./options.ts";
import { inHeaderBytes, type InitFlagName, initOutBytes, minorThatJudgesFlags, opcode, unanswered } from "./protocol.ts";
import { ReaderCloses } from "./reader-closes.ts";
import { Replies } from "./replies.ts";
import { keyOf, Request } from "./request.ts";
import { RequestCallers } from "./request-callers.ts";
import { countsByName, type SessionStatistics } from "./session-statistics.ts";
import { UnreturnedWrites } from "./unreturned-writes.ts";

export interface SessionParts {
  readonly vfs: Vfs;
  readonly device: Device;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Under a supervisor. All requests of `device` pass it. */
  readonly kept?: KeptRequests | undefined;
}

/** A request whose answer is promised. */
interface Pending {
  readonly low: number;
  readonly upper: number;
  readonly name: string;
  readonly node: number;
  readonly wait: Wait | null;
  readonly threadId: number;
  readonly isGivenUpByTheDying: boolean;
  isAnswered: boolean;
}

type Failed = Pick<Pending, "low" | "upper" | "name" | "node" | "threadId">;

export class FuseSession {
  /** What was negotiated; rejects when the session ends before. */
  readonly ready: Promise<Negotiated>;
  /**
   * Resolves with the errno that ended the session: ENODEV (19) after an unmount, 0 after close().
   * Never rejects.
   */
  readonly ended: Promise<number>;
  readonly #vfs: Vfs;
  readonly #device: Device;
  readonly #kept: KeptRequests | undefined;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #options: Required<SessionOptions>;
  readonly #replies: Replies;
  readonly #request: Request;
  readonly #lengths: Uint32Array;
  readonly #invalidator: Invalidator;
  readonly #directWrites: DirectWrites;
  readonly #pending = new ChurnMap<number, Pending>();
  readonly #interrupts: Interrupts<Pending>;
  readonly #counts = new Float64Array(operations.length);
  #context: Context;
  readonly #readyResolvers = Promise.withResolvers<Negotiated>();
  readonly #endedResolvers = Promise.withResolvers<number>();
  #state: "starting" | "serving" | "ended" = "starting";
  #negotiated: Negotiated | null = null;
  #isInBatch = false;
  #isFlushScheduled = false;
  #isPaused = false;
  #isShutDown: boolean;
  #requests = 0;
  #batches = 0;
  #interrupted = 0;
  #malformed = 0;

  constructor(parts: SessionParts, options: SessionOptions = {}) {
    this.#vfs = parts.vfs;
    this.#device = parts.device;
    this.#kept = parts.kept;
    this.#isShutDown = parts.kept?.handOver.fact("isShutDown") === true;
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#options = completeOptions(options, parts.device.layout);
    const presented = this.#options.presented;
    this.#replies = new Replies(
      { device: parts.device, vfs: parts.vfs, onRefused: (low, upper, number) => this.#onRefused(low, upper, number) },
      presented,
    );
    this.#request = new Request(parts.device.memory);
    const { lengthsOffset, slotCount } = parts.device.layout;
    this.#lengths = new Uint32Array(parts.device.memory, lengthsOffset, slotCount);
    this.#invalidator = new Invalidator(parts.device);
    const { isDying, isOutOfReach } = this.#options;
    this.#interrupts = new Interrupts({ clock: parts.clock, isDying, isOutOfReach }, (pending) => this.#giveUp(pending));
    this.#directWrites = new DirectWrites(
      {
        vfs: parts.vfs,
        dropPages: (ino, offsetBytes, lengthBytes) => this.#invalidator.invalidate({ kind: "pages", ino, offsetBytes, lengthBytes }),
      },
      { waitingMax: Math.floor(this.#options.maxBackground / 2) },
    );
    this.ready = this.#readyResolvers.promise;
    this.ended = this.#endedResolvers.promise;
    // Whoever cares awaits `ready`; for others an early end is told by `ended`.
    this.ready.catch(() => undefined);
    this.#context = this.#makeContext([]);
  }

  #makeContext(flags: readonly InitFlagName[]): Context {
    const { presented, readOnly, defaultPermissions, maxReadBytes, isWalkingPath, kernelRelease, seesThreads, nextTurn } = this.#options;
    const callers = new RequestCallers(this.#vfs, this.#options);
    const kernel = { vfs: this.#vfs, invalidator: this.#invalidator, clock: this.#clock };
    const sizes = new KernelSizes({ ...kernel, pageBytes: this.#options.pageBytes, directWrites: this.#directWrites, holdsFileLock });
    const hasRequestIn = (directory: InodeNumber): boolean =>
      [...this.#pending.values()].some(({ node, name }) => node === nodeOf(directory) && name !== "GETATTR");
    this.#invalidator.canExpireNames = flags.includes("hasExpireOnly");
    return {
      vfs: this.#vfs,
      clock: this.#clock,
      replies: this.#replies,
      pages: new PagePool(),
      names: new KernelNames(
        { ...kernel, sizes, isWalkingPath, hasRequestIn, nextTurn, handOver: this.#kept?.handOver },
        { canExpire: flags.includes("hasExpireOnly"), isAlone: flags.includes("writebackCache"), kernelRelease, seesThreads },
      ),
      sizes,
      presented,
      isCheckingRights: seesThreads ? this.#options.isCheckingRights : () => false,
      isReadOnly: readOnly,
      hasDefaultPermissions: defaultPermissions,
      hasWritebackCache: flags.includes("writebackCache"),
      hasExtendedSetxattr: flags.includes("setxattrExtended"),
      maxReadBytes,
      maxWriteBytes: this.#options.maxWriteBytes,
      pageBytes: this.#options.pageBytes,
      folioBytesMax: folioBytesMaxOf(kernelRelease, this.#options.pageBytes),
      isJudgedForFlags: (this.#negotiated?.minor ?? 0) >= minorThatJudgesFlags,
      invalidate: (what) => this.invalidate(what),
      invalidateAll: () => this.#invalidator.invalidateInodes(this.#vfs.knownToKernel()),
      shutDown: this.#options.mayShutDown ? () => this.shutDown("a program has shut the mount down") : null,
      directWrites: this.#directWrites,
      unreturnedWrites: new UnreturnedWrites(),
      failedWrites: new FailedWrites(this.#options.isInWrite),
      readerCloses: new ReaderCloses(this.#clock),
      caller: (request) => callers.callerOf(request),
      changer: (request, ino) => callers.changerOf(request, ino),
      remover: (request) => callers.removerOf(request),
      storedUid: (uid) => callers.storedUid(uid),
      storedGid: (gid) => callers.storedGid(gid),
      answer: (request, result, reply, undo, wait) => {
        const change = undo === null && !wait ? waitOfChange(this.#vfs, request, this.#options, result, result) : null;
        this.#answer(request, change?.result ?? result, reply, undo, change ?? wait ?? null);
      },
      answerAs: (request, call, convert, reply, undo) => {
        const result = call instanceof Promise ? call.then(convert) : convert(call);
        const change = undo === null ? waitOfChange(this.#vfs, request, this.#options, call, result) : null;
        this.#answer(request, change?.result ?? result, reply, undo, change);
      },
    };
  }

  get negotiated(): Negotiated | null {
    return this.#negotiated;
  }

  /** Begins to serve. `resumed`: what a worker before has negotiated. INIT does not come again. */
  start(resumed: Negotiated | null = null): void {
    // Never rejects: see Invalidator.
    this.#vfs.onInvalidate = (what, done) => {
      this.#forget(what, done).then(undefined, (reason: unknown) => this.#logDefect("INVALIDATE", reason));
    };
    if (resumed !== null) this.#serve(resumed);
    this.#device.start({ onBatch: (count) => this.#onBatch(count), onEnd: (number) => this.#onEnd(number) });
  }

  async #forget(what: Invalidation, done: (() => void) | undefined): Promise<void> {
    await this.invalidate(what);
    done?.();
  }

  /**
   * Resolves once the kernel has forgotten. A request's answer must not wait for it: see
   * invalidate.ts.
   */
  invalidate(what: Invalidation): Promise<void> {
    const { names, sizes } = this.#context;
    if (what.kind === "size" && what.isOfAppend !== true) return sizes.raise(what.ino, what.sizeBytes) ?? Promise.resolve();
    if (what.kind === "names") return names.expire("all");
    return what.kind === "namesOf" ? names.expire(what.ino) : sizes.afterRaises(what, this.#invalidator.invalidate(what));
  }

  /**
   * After `start`. The worker before has had these files open for writing, so the kernel may have
   * pages of them, and appends in these. Call the result when it has dropped them.
   */
  inherit(inos: readonly InodeNumber[]): () => void {
    for (const ino of inos) this.#context.sizes.appendsThroughCache(ino);
    return this.#directWrites.inherit(inos);
  }

  directoryOf(ino: InodeNumber): InodeNumber | undefined {
    return this.#context.names.directoryOf(ino);
  }

  userOf(threadId: number): number | undefined {
    return idsOf(threadId)?.uid;
  }

  statistics(): SessionStatistics {
    return {
      requests: this.#requests,
      replies: this.#replies.opened,
      batches: this.#batches,
      pending: this.#pending.size,
      interrupted: this.#interrupted,
      malformed: this.#malformed,
      refused: this.#replies.refused,
      byOperation: countsByName(this.#counts),
    };
  }

  /**
   * Ends the session and closes the device. Idempotent. What is pending is answered EIO, unless
   * `leavePending`: then another process takes the descriptor over and answers it.
   */
  close(leavePending = false): void {
    if (this.#state === "ended") return;
    if (!leavePending) {
      for (const pending of this.#pending.values()) this.#answerError(pending, errno.EIO);
      this.#flush();
    }
    this.#end(0);
  }

  /** A program asked for it (FS_IOC_SHUTDOWN), or the owner of this session did. */
  get isShutDown(): boolean {
    return this.#isShutDown;
  }

  shutDown(cause: string): void {
    this.#logger.warn(`${cause}: every call fails until it is unmounted and mounted again`);
    this.#isShutDown = true;
    this.#kept?.handOver.note("isShutDown", true);
    for (const pending of this.#pending.values()) if (pending.name !== "IOCTL") this.#answerError(pending, errno.EIO);
  }

  #end(number: number): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    for (const pending of this.#pending.values()) {
      pending.isAnswered = true;
      pending.wait?.interrupt();
    }
    this.#pending.clear();
    this.#vfs.onInvalidate = null;
    this.#interrupts.close();
    this.#invalidator.close();
    this.#device.close();
    this.#readyResolvers.reject(new CfsError("IO", `the FUSE session ended before it was ready (errno ${number})`));
    this.#endedResolvers.resolve(number);
  }

  #onEnd(number: number): void {
    if (number !== errno.ENODEV) this.#logger.warn("FUSE device failed", { errno: number });
    this.#flush();
    this.#end(number);
  }

  #onBatch(count: number): void {
    const { requestsOffset, slotBytes } = this.#device.layout;
    this.#isInBatch = true;
    this.#options.beforeRequests(count);
    this.#batches++;
    this.#requests += count;
    for (let slot = 0; slot < count; slot++) {
      this.#dispatch(requestsOffset + slot * slotBytes, this.#lengths[slot] as number);
    }
    this.#isInBatch = false;
    this.#flush();
  }

  #dispatch(offset: number, length: number): void {
    const request = this.#request;
    if (!request.moveTo(offset, length)) {
      this.#refuseMalformed(length);
      return;
    }
    const code = request.opcode;
    const operation = operations[code];
    const opened = this.#replies.opened;
    const made = this.#kept?.begin(offset) ?? null;
    const name = operation?.name ?? `opcode ${code}`;
    if (this.#options.trace) this.#trace(name);
    try {
      if (operation !== undefined && this.#state === "serving") {
        this.#counts[code] = (this.#counts[code] as number) + 1;
        if (this.#isShutDown && !givesBack.has(code)) throw new CfsError("IO", "the mount was shut down");
        if (request.bodyBytes < operation.bodyBytesMin) throw tooShort(operation, request.bodyBytes);
        if (operation.mutates && this.#options.readOnly) throw new CfsError("READ_ONLY", `${operation.name} on a read-only mount`);
        operation.run(made === null ? this.#context : { ...this.#context, vfs: afterChange(this.#vfs, code, made) }, request);
      } else {
        this.#dispatchOther(code);
      }
    } catch (reason) {
      if (this.#replies.opened !== opened) this.#replies.retract();
      this.#fail({ low: request.uniqueLow, upper: request.uniqueHigh, name, node: request.node, threadId: request.pid }, code, reason);
    }
  }

  #dispatchOther(code: number): void {
    if (code === opcode.init) this.#init();
    else if (code === opcode.interrupt) this.#interrupt();
    else if (code !== opcode.notifyReply) throw new CfsError("NOT_IMPLEMENTED", `FUSE opcode ${code}`);
  }

  #refuseMalformed(length: number): void {
    this.#malformed++;
    this.#logger.warn("malformed FUSE request", { lengthBytes: length });
    const request = this.#request;
    if (length < inHeaderBytes || unanswered.has(request.opcode)) return;
    this.#replies.error(request.uniqueLow, request.uniqueHigh, errno.EINVAL);
  }

  #init(): void {
    const request = this.#request;
    if (this.#state !== "starting") throw new CfsError("INVALID", "a second FUSE INIT");
    const negotiated = negotiate(decodeInit(request), this.#options);
    const at = this.#replies.open(request.uniqueLow, request.uniqueHigh, initOutBytes);
    encodeInit(this.#replies.words, at, negotiated, this.#options.pageBytes);
    // The kernel acts on the reply while it is written; only then is the mount ready.
    this.#replies.flush();
    this.#serve(negotiated);
  }

  #serve(negotiated: Negotiated): void {
    this.#negotiated = negotiated;
    this.#context = this.#makeContext(negotiated.flags);
    this.#state = "serving";
    this.#readyResolvers.resolve(negotiated);
  }

  /**
   * fuse_interrupt_in: | unique 8 |. Unknown numbers were answered already: requests are read before their interrupts.
   */
  #interrupt(): void {
    const request = this.#request;
    if (request.bodyBytes < 8) throw new CfsError("CORRUPT", `FUSE INTERRUPT of ${request.bodyBytes} bytes`);
    const pending = this.#pending.get(keyOf(request.u32(0), request.u32(4)));
    if (pending === undefined) return;
    this.#interrupted++;
    if (pending.wait?.endsWith === "any signal") pending.wait.interrupt();
    else if (pending.isGivenUpByTheDying || pending.wait !== null) this.#interrupts.add(pending);
  }

  #giveUp(pending: Pending): void {
    pending.wait?.interrupt();
    if (pending.isGivenUpByTheDying) this.#answerError(pending, errno.EINTR);
  }

  #answer<T>(request: Request, result: Awaitable<T>, reply: ReplyWith<T>, undo: Undo<T> | null, wait: Wait | null): void {
    const low = request.uniqueLow;
    const upper = request.uniqueHigh;
    if (!(result instanceof Promise)) {
      reply(this.#replies, low, upper, result);
      return;
    }
    const name = operations[request.opcode]?.name ?? "";
    const { node, pid: threadId } = request;
    const pending: Pending = { low, upper, name, node, wait, threadId, isGivenUpByTheDying: undo !== null, isAnswered: false };
    this.#pending.set(keyOf(low, upper), pending);
    this.#kept?.waits();
    if (this.#pending.size >= this.#options.pendingMax && !this.#isPaused) {
      this.#isPaused = true;
      this.#device.pause();
    }
    result.then(
      (value) => this.#settled(pending, value, reply, undo),
      (reason: unknown) => this.#rejected(pending, reason),
    );
  }

  #settled<T>(pending: Pending, value: T, reply: ReplyWith<T>, undo: Undo<T> | null): void {
    if (pending.isAnswered) {
      undo?.(this.#vfs, value);
      return;
    }
    const opened = this.#replies.opened;
    this.#take(pending);
    try {
      reply(this.#replies, pending.low, pending.upper, value);
    } catch (reason) {
      if (this.#replies.opened !== opened) this.#replies.retract();
      this.#fail(pending, 0, reason);
    }
    this.#scheduleFlush();
  }

  #rejected(pending: Pending, reason: unknown): void {
    if (pending.isAnswered) return;
    this.#take(pending);
    this.#fail(pending, 0, reason);
    this.#scheduleFlush();
  }

  #answerError(pending: Pending, number: number): void {
    this.#take(pending);
    this.#replies.error(pending.low, pending.upper, number);
    this.#scheduleFlush();
  }

  #take(pending: Pending): void {
    pending.isAnswered = true;
    this.#pending.delete(keyOf(pending.low, pending.upper));
    if (this.#isPaused && this.#pending.size <= this.#options.pendingMax / 2) {
      this.#isPaused = false;
      this.#device.resume();
    }
  }

  /** A tick runs after all promises that settle together, so that their replies share one flush. */
  #scheduleFlush(): void {
    if (this.#isInBatch || this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    process.nextTick(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#state !== "ended") this.#replies.flush();
  }

  #fail({ low, upper, name, node, threadId }: Failed, code: number, reason: unknown): void {
    const number = errnoOf(reason);
    if (number === null) this.#logDefect(name, reason);
    if (unanswered.has(code)) this.#malformed++;
    else this.#replies.error(low, upper, this.#context.names.restarts.failed(threadId, name, node, number ?? errno.EIO));
  }

  #onRefused(low: number, upper: number, number: number): void {
    this.#logger.error("the kernel refused a FUSE reply", { errno: number, unique: String(keyOf(low, upper)) });
    this.#replies.error(low, upper, errno.EIO);
    this.#scheduleFlush();
  }

  #logDefect(operation: string, reason: unknown): void {
    const stack = reason instanceof Error ? (reason.stack ?? reason.message) : String(reason);
    this.#logger.error("FUSE operation failed without a CfsError", { operation, stack });
  }

  #trace(operation: string): void {
    const { uniqueLow, uniqueHigh, uid, pid, bodyBytes } = this.#request;
    this.#logger.debug("FUSE request", { operation, unique: String(keyOf(uniqueLow, uniqueHigh)), uid, pid, bodyBytes });
  }
}

function tooShort(operation: Operation, bodyBytes: number): CfsError {
  return new CfsError("INVALID", `FUSE ${operation.name} of ${bodyBytes} bytes; ${operation.bodyBytesMin} at least are needed`);
}
