/**
 * The stakes of this mount: bytes that it may write while others write the rest of their file
 * (docs/internals/stakes.md).
 *
 * The mount has no lease on such a file, so neither it nor its kernel caches anything of it. Each
 * call that no stake serves asks for the lease, and the server then recalls all stakes.
 * Invariant: no write uses a stake after its `unstake`, a claim of its shard, or the end of the
 * leases. A stake that has ended never comes back.
 */
import { CfsError, OwnedRanges } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Recall } from "@cfs/core";
import { FileShares, WriteAhead } from "@cfs/guesses";
import { inlineBytesMax } from "@cfs/namespace";
import type { Inode, StakeAnswer, StakeRequest } from "@cfs/namespace";
import type { FileHandle } from "../hand-over/handles.ts";
import type { StakeQuestion } from "../kernel/written-pages.ts";
import type { Leases } from "../leases/leases.ts";
import { mustWait } from "../ports/miss.ts";
import type { Remote } from "../ports/remote.ts";

export interface StakesParts {
  readonly remote: Pick<Remote, "askStake" | "sharesWork" | "leaseLeftMs">;
  readonly leases: Pick<Leases, "isHeld" | "tenureOf" | "isContested" | "contest" | "hasTurn" | "endTurn">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Stake {
  readonly ino: InodeNumber;
  readonly number: number;
  readonly ranges: OwnedRanges<Stake>;
  /** As of the first grant, with the writes of this mount since. Only its size and times lag. */
  inode: Inode | null;
  writeCount: number;
  wroteMs: number;
  /** Requests without an answer. */
  askCount: number;
  /** It ends when the writes that have asked have had their attempt. */
  isEnding: boolean;
}

export class Stakes {
  readonly #parts: StakesParts;
  /** The server limits their number. */
  readonly #stakes: Map<InodeNumber, Stake> = new Map();
  readonly #shares: FileShares;
  /** Each program of a machine has its own stride. */
  readonly #patterns: WeakMap<FileHandle, WriteAhead> = new WeakMap();
  /** Open files that this mount has used without a lease, and so beside open writes. */
  readonly #uncollected: Set<InodeNumber> = new Set();
  #lastNumber = 0;

  constructor(parts: StakesParts) {
    this.#parts = parts;
    this.#shares = new FileShares(parts.clock);
  }

  /** Null without a stake. The file is plain: no seals, no set-id bits, no capabilities. */
  inodeOf(ino: InodeNumber): Inode | null {
    return this.#stakes.get(ino)?.inode ?? null;
  }

  /** Small files are better off in their inodes. */
  #mayAsk(ino: InodeNumber, endBytes: number): boolean {
    if (!this.#stakes.has(ino) && endBytes <= inlineBytesMax) return false;
    return this.#parts.remote.sharesWork === true && this.#shares.mayShare(ino);
  }

  #patternOf(file: FileHandle): WriteAhead {
    const pattern = this.#patterns.get(file) ?? new WriteAhead();
    this.#patterns.set(file, pattern);
    return pattern;
  }

  /** Inside a step: the inode if a stake has the bytes, or null if the write needs the lease. */
  cover(file: FileHandle, offsetBytes: number, lengthBytes: number, question: StakeQuestion): Inode | null {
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
    const stake = this.#stakes.get(ino);
    if (stake?.ranges.covers(stake, offsetBytes, offsetBytes + lengthBytes) === true) return stake.inode;
    mustWait(() => this.#widen(file, offsetBytes, lengthBytes, question), true);
  }

  /** For a write that `cover` has allowed. Returns how many bytes will probably continue it. */
  noteWrite(file: FileHandle, offsetBytes: number, lengthBytes: number): number {
    const [stake, pattern] = [this.#stakes.get(file.ino) as Stake, this.#patternOf(file)];
    stake.writeCount++;
    this.#uncollected.add(file.ino);
    stake.wroteMs = this.#parts.clock.monotonicMs();
    pattern.note(offsetBytes, lengthBytes);
    return pattern.missingBytes;
  }

  async #widen(file: FileHandle, offsetBytes: number, lengthBytes: number, question: StakeQuestion): Promise<void> {
    const { ino } = file;
    const [stake, forecast] = [this.#openStake(ino), this.#patternOf(file).forecast(offsetBytes)];
    stake.askCount++;
    const answer = await this.#ask({ kind: "stake", ino, number: stake.number, offsetBytes, lengthBytes, ...forecast });
    stake.askCount--;
    // Without leases the mount would not notice that the server gives the bytes to others.
    question.isRefused = answer.kind === "refused" || (this.#parts.remote.leaseLeftMs ?? Infinity) <= 0;
    // The server has never had this stake.
    if (answer.kind === "refused" && stake.inode === null && !stake.isEnding && this.#stakes.get(ino) === stake) return this.#forget(stake);
    if (answer.kind !== "granted" || question.isRefused || this.#stakes.get(ino) !== stake) return this.#end(stake);
    stake.inode ??= { ...answer.inode, isAllocatedStale: true };
    stake.ranges.tryAdd(stake, offsetBytes, offsetBytes + lengthBytes);
    for (let index = 0, at = offsetBytes; index < Math.min(answer.count, forecast.count); index++, at += forecast.strideBytes)
      stake.ranges.tryAdd(stake, at, at + forecast.recordBytes);
    if (stake.isEnding && stake.askCount === 0) this.#parts.clock.after(0, () => this.#endIfOpen(stake));
  }

  #openStake(ino: InodeNumber): Stake {
    const last = this.#stakes.get(ino);
    if (last?.isEnding === false) return last;
    if (last !== undefined) this.#end(last);
    const counts = { writeCount: 0, wroteMs: 0, askCount: 0 };
    const stake: Stake = { ino, number: ++this.#lastNumber, ranges: new OwnedRanges(), inode: null, isEnding: false, ...counts };
    this.#stakes.set(ino, stake);
    return stake;
  }

  /** After an error the call asks for the lease, and meets the error again if it lasts. */
  async #ask(request: StakeRequest): Promise<StakeAnswer> {
    const { remote, logger } = this.#parts;
    try {
      const answer = (await remote.askStake?.(request)) ?? { kind: "refused", restMs: 0 };
      if (answer.kind === "refused" && answer.restMs > 0) this.#shares.rest(request.ino, answer.restMs);
      return answer;
    } catch (reason) {
      logger.debug("a request about a stake failed", { ino: request.ino, reason: CfsError.from(reason).message });
      return { kind: "refused", restMs: 0 };
    }
  }

  mayCollect(ino: InodeNumber, endBytes: number): boolean {
    const { leases } = this.#parts;
    return !leases.isHeld(ino) && (this.#stakes.has(ino) || leases.isContested(ino)) && this.#mayAsk(ino, endBytes);
  }

  /**
   * True when the server has all that others have written to these bytes. False if the read needs
   * the lease. Only that tells where the file ends.
   */
  async collect(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<boolean> {
    const [stake, endBytes] = [this.#stakes.get(ino), offsetBytes + lengthBytes];
    const isOwn = stake?.ranges.covers(stake, offsetBytes, endBytes) === true && endBytes <= (stake.inode?.sizeBytes ?? 0);
    if (isOwn && this.#shares.isWriting(stake.wroteMs)) return true;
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

  /** The last process of this mount may have had stakes in these open files. */
  inherit(inos: readonly InodeNumber[]): void {
    if (this.#parts.remote.sharesWork === true) for (const ino of inos) this.#uncollected.add(ino);
  }

  /** The next open takes the lease. */
  closed(ino: InodeNumber): void {
    this.#uncollected.delete(ino);
  }

  /** The server answers all requests of a recalled stake at once. */
  recall({ key, number }: Recall): void {
    const stake = this.#stakes.get(key as InodeNumber);
    if (stake?.number !== number) return this.#unstake({ ino: key as InodeNumber, number, writeCount: 0 });
    if (stake.askCount > 0) stake.isEnding = true;
    else this.#end(stake);
  }

  /** No program writes the file any more, or the server has rejected a write. */
  giveBack(ino: InodeNumber): void {
    const stake = this.#stakes.get(ino);
    if (stake !== undefined) this.#end(stake);
  }

  /** A claim names no stakes, and so ends them on the server. */
  clear(within: (ino: InodeNumber) => boolean = () => true): void {
    for (const stake of this.#stakes.values()) if (within(stake.ino)) this.#forget(stake);
  }

  #endIfOpen(stake: Stake): void {
    if (this.#stakes.get(stake.ino) === stake) this.#end(stake);
  }

  /** Also for one that has ended: a request that was still on its way may have begun it again. */
  #end(stake: Stake): void {
    if (this.#stakes.get(stake.ino) === stake) this.#forget(stake);
    this.#unstake(stake);
  }

  #forget({ ino, inode }: Stake): void {
    this.#stakes.delete(ino);
    if (inode !== null) this.#parts.leases.contest(ino);
  }

  #unstake({ ino, number, writeCount }: Pick<Stake, "ino" | "number" | "writeCount">): void {
    this.#ask({ kind: "unstake", ino, number, writeCount }).catch(() => undefined); // It never rejects.
  }
}
