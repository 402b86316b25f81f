/**
 * Which session may write which bytes of the files that have several writers
 * (docs/internals/shared-files.md).
 *
 * A stand-in holds the lease to write such a file, as if it were a session. So whoever asks for a
 * lease collects all open writes by an ordinary recall, and need know nothing of range leases.
 * Invariants:
 *  1. A file has range leases only while its stand-in has the lease. No two of them have a common
 *     byte.
 *  2. No request of a recalled range lease waits. So the end of a range lease never waits for
 *     another one.
 */
import { assert, isSlotKey, OwnedRanges } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, LeaseKey, Recall } from "@cfs/core";
import { pauseMs, SharedFiles } from "@cfs/guesses";
import type { Inode, RangeAnswer, RangeRequest } from "@cfs/namespace";
import type { LeaseTable, LeaseWait } from "./lease-table.ts";

export interface RangeAsk {
  readonly session: ClientId;
  readonly request: RangeRequest & { readonly kind: "range" | "collect" };
  /** The file as it is now, or the answer if it can have no range leases. */
  readonly look: () => Inode | (RangeAnswer & { readonly kind: "refused" });
  readonly answer: (answer: RangeAnswer) => void;
}

interface RangeLease {
  readonly session: ClientId;
  readonly number: number;
  readonly file: SharedFile;
  /** Since when somebody waits for its end, and who; null before. */
  recall: { readonly waiter: ClientId; readonly sinceMs: number } | null;
}

/** It exists while it has a range lease or a request. */
interface SharedFile {
  readonly ino: InodeNumber;
  readonly standIn: ClientId;
  fileLease: "asked" | "held" | "recalled";
  readonly leases: Set<RangeLease>;
  readonly ranges: OwnedRanges<RangeLease>;
  readonly waiting: Set<RangeAsk>;
  /** Who has asked last. */
  asker: ClientId;
}

const standInPrefix = "writers of ";
/** A range lease with so many ranges ends, and its mount begins another one without a wait. */
const leaseRangesMax = 4_096;
const forecastRecordsMax = 128;
const sessionLeasesMax = 256;
/** Of all files of the node: about 120 MiB. Above half of that, range leases end sooner. */
const rangesMax = 1 << 20;
const leaseRangesMin = 256;
const waitingMax = 16_384;
const refused: RangeAnswer = { kind: "refused", restMs: 0 };
const refusedForLong: RangeAnswer = { kind: "refused", restMs: pauseMs };

export function isStandIn(session: ClientId): boolean {
  return session.startsWith(standInPrefix);
}

export class RangeTable {
  readonly #leases: LeaseTable;
  readonly #files: Map<LeaseKey, SharedFile> = new Map();
  readonly #bySession: Map<ClientId, Map<number, RangeLease>> = new Map();
  readonly #recalled: Set<RangeLease> = new Set();
  readonly #met: WeakMap<RangeAsk, RangeLease[]> = new WeakMap();
  readonly #shares: SharedFiles = new SharedFiles();
  #rangeCount = 0;

  constructor(leases: LeaseTable) {
    this.#leases = leases;
  }

  /** Answers once, now or later. */
  ask(ask: RangeAsk): void {
    const refusal = this.#refusalOf(ask);
    if (refusal !== null) return ask.answer(refusal);
    const file = this.#files.get(ask.request.ino) ?? this.#open(ask);
    file.asker = ask.session;
    file.waiting.add(ask);
    this.#serve(file, ask);
  }

  cancel(ask: RangeAsk): void {
    const file = this.#files.get(ask.request.ino);
    if (file?.waiting.delete(ask) === true) this.#goOn(file);
  }

  #refusalOf({ session, request }: RangeAsk): RangeAnswer | null {
    const [file, nowMs, { reaches }] = [this.#files.get(request.ino), this.#leases.nowMs(), this.#leases];
    const restMs = this.#shares.restMs(request.ino, nowMs);
    if (restMs > 0) return { kind: "refused", restMs };
    // A tenant must not wait for another one, so a stand-in speaks for one tenant only.
    if (file !== undefined && (reaches.of(session)?.root !== reaches.of(file.standIn)?.root || file.waiting.size >= waitingMax))
      return refusedForLong;
    if (request.kind === "collect") return file !== undefined && this.#shares.letsRead(request.ino, nowMs) ? null : refused;
    const hasOtherWriter = file !== undefined || this.#leases.isWrittenByOther(session, request.ino);
    return this.#shares.letsWrite(request.ino, session, hasOtherWriter, nowMs) ? null : refused;
  }

  #open({ session, request: { ino } }: RangeAsk): SharedFile {
    const standIn = `${standInPrefix}${ino}` as ClientId;
    const file: SharedFile = {
      ino,
      standIn,
      fileLease: "asked",
      leases: new Set(),
      ranges: new OwnedRanges(),
      waiting: new Set(),
      asker: session,
    };
    this.#files.set(ino, file);
    this.#leases.reaches.set(standIn, this.#leases.reaches.of(session));
    this.#leases.request(standIn, { key: ino, mode: "write" }, (granted) => this.#soon(file, () => this.#leased(file, granted)));
    return file;
  }

  /** The lease table must not be called from its own callbacks. */
  #soon(file: SharedFile, work: () => void): void {
    queueMicrotask(() => (this.#files.get(file.ino) === file ? work() : undefined));
  }

  #leased(file: SharedFile, lease: GrantedLease): void {
    if (isSlotKey(lease.key)) {
      this.#leases.keep(file.standIn, [{ ...lease, key: file.ino }]);
      this.#leases.release(file.standIn, { ...lease, mode: "none" });
    }
    file.fileLease = "held";
    this.#goOn(file);
  }

  /** The lease table asks a stand-in to give way. That keeps no other lease than on its file. */
  recallStandIn(standIn: ClientId, { key }: Recall): void {
    const file = this.#files.get(key);
    if (file?.standIn !== standIn) return;
    this.#soon(file, () => {
      file.fileLease = "recalled";
      for (const lease of file.leases) this.#recall(lease, standIn);
      this.#goOn(file);
    });
  }

  #recall(lease: RangeLease, waiter: ClientId): void {
    if (lease.recall !== null) return;
    lease.recall = { waiter, sinceMs: this.#leases.nowMs() };
    this.#recalled.add(lease);
    this.#leases.onRecall(lease.session, { key: lease.file.ino, mode: "none", number: lease.number, kind: "range" });
    for (const ask of lease.file.waiting) if (this.#leaseOf(ask) === lease) this.#serve(lease.file, ask);
  }

  #leaseOf({ session, request }: RangeAsk): RangeLease | undefined {
    return request.kind === "range" ? this.#bySession.get(session)?.get(request.number) : undefined;
  }

  #serve(file: SharedFile, ask: RangeAsk): void {
    const answer = this.#answerOf(file, ask);
    if (answer !== null && file.waiting.delete(ask)) ask.answer(answer);
  }

  /** Null while the request has to wait. */
  #answerOf(file: SharedFile, ask: RangeAsk): RangeAnswer | null {
    const [{ session, request }, own] = [ask, this.#leaseOf(ask)];
    const countMax = 2 * this.#rangeCount < rangesMax ? leaseRangesMax : leaseRangesMin;
    if (own !== undefined && (own.recall !== null || own.file !== file || file.ranges.countOf(own) >= countMax)) return { kind: "ended" };
    if (file.fileLease !== "held") return null;
    const freeEndBytes = request.kind === "range" ? this.#clearWay(file, ask, own) : this.#collect(file, ask) ? Infinity : 0;
    if (freeEndBytes < request.offsetBytes + request.lengthBytes) return null;
    const inode = ask.look();
    if (inode.kind === "refused") return inode;
    if (request.kind === "collect") return { kind: "granted", count: 0, inode };
    if (this.#rangeCount >= rangesMax || (own === undefined && this.countOf(session) >= sessionLeasesMax)) return refusedForLong;
    return { kind: "granted", count: this.#grant(own ?? this.#begin(file, session, request.number), request, freeEndBytes), inode };
  }

  /** Returns up to where the request may get bytes. It passes no earlier request. */
  #clearWay(file: SharedFile, ask: RangeAsk, own: RangeLease | undefined): number {
    const { offsetBytes, lengthBytes } = ask.request;
    const inTheWay = file.ranges.ownersIn(offsetBytes, offsetBytes + lengthBytes).filter((lease) => lease !== own);
    for (const lease of inTheWay) this.#recall(lease, ask.session);
    if (inTheWay.length > 0) return 0;
    let endBytes = Number.MAX_SAFE_INTEGER;
    for (const { request } of file.waiting) {
      if (request === ask.request) break;
      if (request.kind === "range" && request.offsetBytes + request.lengthBytes > offsetBytes)
        endBytes = Math.min(endBytes, request.offsetBytes);
    }
    return endBytes;
  }

  /**
   * True when the range leases have ended that the request has met. Newer ones have newer writes.
   */
  #collect(file: SharedFile, ask: RangeAsk): boolean {
    const { offsetBytes, lengthBytes } = ask.request;
    let met = this.#met.get(ask);
    if (met === undefined) {
      const owners =
        lengthBytes === Number.MAX_SAFE_INTEGER ? [...file.leases] : file.ranges.ownersIn(offsetBytes, offsetBytes + lengthBytes);
      // The mount waits for its own commands anyway.
      this.#met.set(ask, (met = owners.filter(({ session }) => session !== ask.session)));
      for (const lease of met) this.#recall(lease, ask.session);
    }
    while (met.length > 0 && !file.leases.has(met.at(-1) as RangeLease)) met.pop();
    return met.length === 0;
  }

  #begin(file: SharedFile, session: ClientId, number: number): RangeLease {
    const lease: RangeLease = { session, number, file, recall: null };
    file.leases.add(lease);
    this.#bySession.set(session, (this.#bySession.get(session) ?? new Map<number, RangeLease>()).set(number, lease));
    return lease;
  }

  /** Returns how many records of the forecast were free. Nobody is recalled for a forecast. */
  #grant(
    lease: RangeLease,
    { offsetBytes, lengthBytes, recordBytes, strideBytes, count }: RangeRequest & { readonly kind: "range" },
    freeEndBytes: number,
  ): number {
    const { ranges, standIn, ino } = lease.file;
    assert(this.#leases.held(standIn, ino) === "write", "bytes are granted only while their stand-in has the lease");
    const [before, countMax] = [ranges.countOf(lease), recordBytes === 0 ? 0 : Math.min(count, forecastRecordsMax)];
    const wereFree = ranges.tryAdd(lease, offsetBytes, offsetBytes + lengthBytes);
    assert(wereFree, "granted bytes lie in no other range lease");
    let grantedCount = 0;
    for (let at = offsetBytes; grantedCount < countMax; at += strideBytes, grantedCount++)
      if (at + recordBytes > freeEndBytes || !ranges.tryAdd(lease, at, at + recordBytes)) break;
    this.#rangeCount += ranges.countOf(lease) - before;
    return grantedCount;
  }

  /** All writes of the range lease are applied. */
  releaseRange(session: ClientId, { ino, number, writeCount }: RangeRequest & { readonly kind: "releaseRange" }): void {
    const lease = this.#bySession.get(session)?.get(number);
    if (lease?.file.ino !== ino) return;
    this.#remove(lease);
    // A recall of the lease counts once, however many range leases it ends.
    const wasRecalled = lease.file.fileLease === "recalled" ? lease.file.leases.size === 0 : lease.recall !== null;
    this.#shares.released(ino, writeCount, wasRecalled, this.#leases.nowMs());
    this.#goOn(lease.file);
  }

  #remove(lease: RangeLease): void {
    const [{ file, session }, own] = [lease, this.#bySession.get(lease.session)];
    this.#rangeCount -= file.ranges.countOf(lease);
    file.ranges.drop(lease);
    file.leases.delete(lease);
    this.#recalled.delete(lease);
    if (own?.delete(lease.number) === true && own.size === 0) this.#bySession.delete(session);
  }

  #goOn(file: SharedFile): void {
    if (file.fileLease === "held") for (const ask of file.waiting) this.#serve(file, ask);
    if (file.leases.size > 0 || (file.fileLease === "asked" && file.waiting.size > 0) || this.#files.get(file.ino) !== file) return;
    this.#files.delete(file.ino);
    this.#leases.drop(file.standIn);
    // They come behind those that have asked for the lease.
    for (const ask of file.waiting) this.ask(ask);
  }

  /** The session has no command under way, and uses these range leases no more. */
  drop(session: ClientId, within: (key: LeaseKey) => boolean = () => true): void {
    const leases = [...(this.#bySession.get(session)?.values() ?? [])].filter(({ file }) => within(file.ino));
    for (const lease of leases) this.#remove(lease);
    for (const { file } of leases) this.#goOn(file);
  }

  /** After `LeaseTable.extract`: forgets these files, and returns who had range leases there. */
  extract(within: (key: LeaseKey) => boolean): { readonly session: ClientId; readonly ino: InodeNumber }[] {
    const files = [...this.#files.values()].filter(({ ino }) => within(ino));
    const leases = files.flatMap((file) => [...file.leases]);
    for (const lease of leases) this.#remove(lease);
    for (const { ino, standIn } of files) {
      this.#files.delete(ino);
      this.#leases.drop(standIn);
    }
    return leases.map(({ session, file }) => ({ session, ino: file.ino }));
  }

  countOf(session: ClientId): number {
    return this.#bySession.get(session)?.size ?? 0;
  }

  isWaitedFor(session: ClientId): boolean {
    return [...(this.#bySession.get(session)?.values() ?? [])].some(({ recall }) => recall !== null);
  }

  /** The waits for range leases and for leases, with sessions in the place of stand-ins. */
  waits(): LeaseWait[] {
    const fileOf = (id: ClientId): SharedFile | undefined =>
      isStandIn(id) ? this.#files.get(Number(id.slice(standInPrefix.length))) : undefined;
    const holdersOf = (id: ClientId): ClientId[] => (isStandIn(id) ? Array.from(fileOf(id)?.leases ?? [], ({ session }) => session) : [id]);
    const waits = this.#leases.waits().map((wait): LeaseWait => {
      return { ...wait, waiter: fileOf(wait.waiter)?.asker ?? wait.waiter, holders: wait.holders.flatMap(holdersOf) };
    });
    for (const { session, file, recall } of this.#recalled) {
      if (recall === null || (isStandIn(recall.waiter) && file.waiting.size === 0)) continue;
      const waiter = isStandIn(recall.waiter) ? file.asker : recall.waiter;
      waits.push({ waiter, holders: [session], key: file.ino, ino: file.ino, mode: "write", sinceMs: recall.sinceMs });
    }
    return waits;
  }
}
