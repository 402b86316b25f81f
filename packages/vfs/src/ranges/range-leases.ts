/**
 * The range leases of this mount: bytes that it may write while others write the rest of their file
 * (docs/internals/shared-files.md).
 *
 * The mount has no lease on such a file, so neither it nor its kernel caches anything of it. Each
 * call that no range lease serves asks for the lease, and the server then recalls all range leases.
 * Invariant: no write uses a range lease after its `releaseRange`, a claim of its shard, or the end
 * of the leases. A range lease that has ended never comes back.
 */
import { CfsError, OwnedRanges } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Recall } from "@cfs/core";
import { FileShares, WriteAhead } from "@cfs/guesses";
import { inlineBytesMax } from "@cfs/namespace";
import type { Inode, RangeAnswer, RangeRequest } from "@cfs/namespace";
import type { FileHandle } from "../hand-over/handles.ts";
import type { RangeQuestion } from "../kernel/written-pages.ts";
import type { Leases } from "../leases/leases.ts";
import { mustWait } from "../ports/miss.ts";
import type { Remote } from "../ports/remote.ts";

export interface RangeLeasesParts {
  readonly remote: Pick<Remote, "askRange" | "sharesWork" | "leaseLeftMs">;
  readonly leases: Pick<Leases, "isHeld" | "tenureOf" | "isContested" | "contest" | "hasTurn" | "endTurn">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface RangeLease {
  readonly ino: InodeNumber;
  readonly number: number;
  readonly ranges: OwnedRanges<RangeLease>;
  /** As of the first grant, with the writes of this mount since. Only its size and times lag. */
  inode: Inode | null;
  writeCount: number;
  wroteMs: number;
  /** Requests without an answer. */
  askCount: number;
  /** It ends when the writes that have asked have had their attempt. */
  isEnding: boolean;
}

export class RangeLeases {
  readonly #parts: RangeLeasesParts;
  /** The server limits their number. */
  readonly #held: Map<InodeNumber, RangeLease> = new Map();
  readonly #shares: FileShares;
  /** Each program of a machine has its own stride. */
  readonly #patterns: WeakMap<FileHandle, WriteAhead> = new WeakMap();
  /** Open files that this mount has used without a lease, and so beside open writes. */
  readonly #uncollected: Set<InodeNumber> = new Set();
  #lastNumber = 0;

  constructor(parts: RangeLeasesParts) {
    this.#parts = parts;
    this.#shares = new FileShares(parts.clock);
  }

  /** Null without a range lease. The file is plain: no seals, no set-id bits, no capabilities. */
  inodeOf(ino: InodeNumber): Inode | null {
    return this.#held.get(ino)?.inode ?? null;
  }

  /** Small files are better off in their inodes. */
  #mayAsk(ino: InodeNumber, endBytes: number): boolean {
    if (!this.#held.has(ino) && endBytes <= inlineBytesMax) return false;
    return this.#parts.remote.sharesWork === true && this.#shares.mayShare(ino);
  }

  #patternOf(file: FileHandle): WriteAhead {
    const pattern = this.#patterns.get(file) ?? new WriteAhead();
    this.#patterns.set(file, pattern);
    return pattern;
  }

  /**
   * Inside a step: the inode if a range lease has the bytes, or null if the write needs the lease.
   */
  cover(file: FileHandle, offsetBytes: number, lengthBytes: number, question: RangeQuestion): Inode | null {
    const { leases } = this.#parts;
    const { ino } = file;
    if (leases.tenureOf(ino) !== undefined) {
      if (this.#uncollected.size > 0) this.#uncollected.delete(ino);
      if (leases.hasTurn(ino) && this.#mayAsk(ino, offsetBytes + lengthBytes) && this.#shares.givesTurnUp(ino)) leases.endTurn(ino);
      return null;
    }
    // A program that reads too would lose its cached pages, and then need the lease again.
    if (leases.isHeld(ino) && file.hasCached === true) return null;
    if (question.isRefused === true || !this.#mayAsk(ino, offsetBytes + lengthBytes)) return null;
    const lease = this.#held.get(ino);
    if (lease?.ranges.covers(lease, offsetBytes, offsetBytes + lengthBytes) === true) return lease.inode;
    mustWait(() => this.#widen(file, offsetBytes, lengthBytes, question), true);
  }

  /** For a write that `cover` has allowed. Returns how many bytes will probably continue it. */
  noteWrite(file: FileHandle, offsetBytes: number, lengthBytes: number): number {
    const [lease, pattern] = [this.#held.get(file.ino) as RangeLease, this.#patternOf(file)];
    lease.writeCount++;
    this.#uncollected.add(file.ino);
    lease.wroteMs = this.#parts.clock.monotonicMs();
    pattern.note(offsetBytes, lengthBytes);
    return pattern.missingBytes;
  }

  async #widen(file: FileHandle, offsetBytes: number, lengthBytes: number, question: RangeQuestion): Promise<void> {
    const { ino } = file;
    const [lease, forecast] = [this.#openLease(ino), this.#patternOf(file).forecast(offsetBytes)];
    lease.askCount++;
    const answer = await this.#ask({ kind: "range", ino, number: lease.number, offsetBytes, lengthBytes, ...forecast });
    lease.askCount--;
    // Without leases the mount would not notice that the server gives the bytes to others.
    question.isRefused = answer.kind === "refused" || (this.#parts.remote.leaseLeftMs ?? Infinity) <= 0;
    // The server has never had this range lease.
    if (answer.kind === "refused" && lease.inode === null && !lease.isEnding && this.#held.get(ino) === lease) return this.#forget(lease);
    if (answer.kind !== "granted" || question.isRefused || this.#held.get(ino) !== lease) return this.#end(lease);
    lease.inode ??= { ...answer.inode, isAllocatedStale: true };
    lease.ranges.tryAdd(lease, offsetBytes, offsetBytes + lengthBytes);
    for (let index = 0, at = offsetBytes; index < Math.min(answer.count, forecast.count); index++, at += forecast.strideBytes)
      lease.ranges.tryAdd(lease, at, at + forecast.recordBytes);
    if (lease.isEnding && lease.askCount === 0) this.#parts.clock.after(0, () => this.#endIfOpen(lease));
  }

  #openLease(ino: InodeNumber): RangeLease {
    const last = this.#held.get(ino);
    if (last?.isEnding === false) return last;
    if (last !== undefined) this.#end(last);
    const counts = { writeCount: 0, wroteMs: 0, askCount: 0 };
    const lease: RangeLease = { ino, number: ++this.#lastNumber, ranges: new OwnedRanges(), inode: null, isEnding: false, ...counts };
    this.#held.set(ino, lease);
    return lease;
  }

  /** After an error the call asks for the lease, and meets the error again if it lasts. */
  async #ask(request: RangeRequest): Promise<RangeAnswer> {
    const { remote, logger } = this.#parts;
    try {
      const answer = (await remote.askRange?.(request)) ?? { kind: "refused", restMs: 0 };
      if (answer.kind === "refused" && answer.restMs > 0) this.#shares.rest(request.ino, answer.restMs);
      return answer;
    } catch (reason) {
      logger.debug("a request about a range lease failed", { ino: request.ino, reason: CfsError.from(reason).message });
      return { kind: "refused", restMs: 0 };
    }
  }

  mayCollect(ino: InodeNumber, endBytes: number): boolean {
    const { leases } = this.#parts;
    return !leases.isHeld(ino) && (this.#held.has(ino) || leases.isContested(ino)) && this.#mayAsk(ino, endBytes);
  }

  /**
   * True when the server has all that others have written to these bytes. False if the read needs
   * the lease. Only that tells where the file ends.
   */
  async collect(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<boolean> {
    const [lease, endBytes] = [this.#held.get(ino), offsetBytes + lengthBytes];
    const isOwn = lease?.ranges.covers(lease, offsetBytes, endBytes) === true && endBytes <= (lease.inode?.sizeBytes ?? 0);
    if (isOwn && this.#shares.isWriting(lease.wroteMs)) return true;
    const answer = await this.#ask({ kind: "collect", ino, offsetBytes, lengthBytes });
    if (answer.kind !== "granted") return false;
    this.#uncollected.add(ino);
    this.#parts.leases.contest(ino);
    return endBytes <= Math.max(answer.inode.sizeBytes, this.inodeOf(ino)?.sizeBytes ?? 0);
  }

  /** The server may lack writes of others that came before a call of this mount. */
  mayLackWrites(ino: InodeNumber): boolean {
    return this.#uncollected.has(ino) && !this.#parts.leases.isHeld(ino);
  }

  /** False if that needs the lease. */
  async collectAll(ino: InodeNumber): Promise<boolean> {
    return (await this.#ask({ kind: "collect", ino, offsetBytes: 0, lengthBytes: Number.MAX_SAFE_INTEGER })).kind === "granted";
  }

  /** The last process of this mount may have had range leases in these open files. */
  inherit(inos: readonly InodeNumber[]): void {
    if (this.#parts.remote.sharesWork === true) for (const ino of inos) this.#uncollected.add(ino);
  }

  /** The next open takes the lease. */
  closed(ino: InodeNumber): void {
    this.#uncollected.delete(ino);
  }

  /** The server answers all requests of a recalled range lease at once. */
  recall({ key, number }: Recall): void {
    const lease = this.#held.get(key as InodeNumber);
    if (lease?.number !== number) return this.#releaseRange({ ino: key as InodeNumber, number, writeCount: 0 });
    if (lease.askCount > 0) lease.isEnding = true;
    else this.#end(lease);
  }

  /** No program writes the file any more, or the server has rejected a write. */
  giveBack(ino: InodeNumber): void {
    const lease = this.#held.get(ino);
    if (lease !== undefined) this.#end(lease);
  }

  /** A claim names no range leases, and so ends them on the server. */
  clear(within: (ino: InodeNumber) => boolean = () => true): void {
    for (const lease of this.#held.values()) if (within(lease.ino)) this.#forget(lease);
  }

  #endIfOpen(lease: RangeLease): void {
    if (this.#held.get(lease.ino) === lease) this.#end(lease);
  }

  /** Also for one that has ended: a request that was still on its way may have begun it again. */
  #end(lease: RangeLease): void {
    if (this.#held.get(lease.ino) === lease) this.#forget(lease);
    this.#releaseRange(lease);
  }

  #forget({ ino, inode }: RangeLease): void {
    this.#held.delete(ino);
    if (inode !== null) this.#parts.leases.contest(ino);
  }

  #releaseRange({ ino, number, writeCount }: Pick<RangeLease, "ino" | "number" | "writeCount">): void {
    this.#ask({ kind: "releaseRange", ino, number, writeCount }).catch(() => undefined); // It never rejects.
  }
}
