/**
 * Which session may write which bytes of the files that have several writers
 * (docs/internals/stakes.md).
 *
 * A stand-in holds the lease to write such a file, as if it were a session. So whoever asks for a
 * lease collects all open writes by an ordinary recall, and need know nothing of stakes.
 * Invariants:
 *  1. A file has stakes only while its stand-in has the lease. No two of them have a common byte.
 *  2. No request of a recalled stake waits. So the end of a stake never waits for another one.
 */
import { assert, isSlotKey, OwnedRanges } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, LeaseKey, Recall } from "@cfs/core";
import { pauseMs, SharedFiles } from "@cfs/guesses";
import type { Inode, StakeAnswer, StakeRequest } from "@cfs/namespace";
import type { LeaseTable, LeaseWait } from "../leases/lease-table.ts";

export interface StakeAsk {
  readonly session: ClientId;
  readonly request: StakeRequest & { readonly kind: "stake" | "collect" };
  /** The file as it is now, or the answer if it can have no stakes. */
  readonly look: () => Inode | (StakeAnswer & { readonly kind: "refused" });
  readonly answer: (answer: StakeAnswer) => void;
}

interface Stake {
  readonly session: ClientId;
  readonly number: number;
  readonly file: StakedFile;
  /** Since when somebody waits for its end, and who; null before. */
  recall: { readonly waiter: ClientId; readonly sinceMs: number } | null;
}

/** It exists while it has a stake or a request. */
interface StakedFile {
  readonly ino: InodeNumber;
  readonly standIn: ClientId;
  lease: "asked" | "held" | "recalled";
  readonly stakes: Set<Stake>;
  readonly ranges: OwnedRanges<Stake>;
  readonly waiting: Set<StakeAsk>;
  /** Who has asked last. */
  asker: ClientId;
}

const standInPrefix = "writers of ";
/** A stake with so many ranges ends, and its mount begins another one without a wait. */
const stakeRangesMax = 4_096;
const forecastRecordsMax = 128;
const sessionStakesMax = 256;
/** Of all files of the node: about 120 MiB. Above half of that, stakes end sooner. */
const rangesMax = 1 << 20;
const stakeRangesMin = 256;
const waitingMax = 16_384;
const refused: StakeAnswer = { kind: "refused", restMs: 0 };
const refusedForLong: StakeAnswer = { kind: "refused", restMs: pauseMs };

export function isStandIn(session: ClientId): boolean {
  return session.startsWith(standInPrefix);
}

export class StakeTable {
  readonly #leases: LeaseTable;
  readonly #files: Map<LeaseKey, StakedFile> = new Map();
  readonly #bySession: Map<ClientId, Map<number, Stake>> = new Map();
  readonly #recalled: Set<Stake> = new Set();
  readonly #met: WeakMap<StakeAsk, Stake[]> = new WeakMap();
  readonly #shares: SharedFiles = new SharedFiles();
  #rangeCount = 0;

  constructor(leases: LeaseTable) {
    this.#leases = leases;
  }

  /** Answers once, now or later. */
  ask(ask: StakeAsk): void {
    const refusal = this.#refusalOf(ask);
    if (refusal !== null) return ask.answer(refusal);
    const file = this.#files.get(ask.request.ino) ?? this.#open(ask);
    file.asker = ask.session;
    file.waiting.add(ask);
    this.#serve(file, ask);
  }

  cancel(ask: StakeAsk): void {
    const file = this.#files.get(ask.request.ino);
    if (file?.waiting.delete(ask) === true) this.#goOn(file);
  }

  #refusalOf({ session, request }: StakeAsk): StakeAnswer | null {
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

  #open({ session, request: { ino } }: StakeAsk): StakedFile {
    const standIn = `${standInPrefix}${ino}` as ClientId;
    const file: StakedFile = {
      ino,
      standIn,
      lease: "asked",
      stakes: new Set(),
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
  #soon(file: StakedFile, work: () => void): void {
    queueMicrotask(() => (this.#files.get(file.ino) === file ? work() : undefined));
  }

  #leased(file: StakedFile, lease: GrantedLease): void {
    if (isSlotKey(lease.key)) {
      this.#leases.keep(file.standIn, [{ ...lease, key: file.ino }]);
      this.#leases.release(file.standIn, { ...lease, mode: "none" });
    }
    file.lease = "held";
    this.#goOn(file);
  }

  /** The lease table asks a stand-in to give way. That keeps no other lease than on its file. */
  recallStandIn(standIn: ClientId, { key }: Recall): void {
    const file = this.#files.get(key);
    if (file?.standIn !== standIn) return;
    this.#soon(file, () => {
      file.lease = "recalled";
      for (const stake of file.stakes) this.#recall(stake, standIn);
      this.#goOn(file);
    });
  }

  #recall(stake: Stake, waiter: ClientId): void {
    if (stake.recall !== null) return;
    stake.recall = { waiter, sinceMs: this.#leases.nowMs() };
    this.#recalled.add(stake);
    this.#leases.onRecall(stake.session, { key: stake.file.ino, mode: "none", number: stake.number, kind: "stake" });
    for (const ask of stake.file.waiting) if (this.#stakeOf(ask) === stake) this.#serve(stake.file, ask);
  }

  #stakeOf({ session, request }: StakeAsk): Stake | undefined {
    return request.kind === "stake" ? this.#bySession.get(session)?.get(request.number) : undefined;
  }

  #serve(file: StakedFile, ask: StakeAsk): void {
    const answer = this.#answerOf(file, ask);
    if (answer !== null && file.waiting.delete(ask)) ask.answer(answer);
  }

  /** Null while the request has to wait. */
  #answerOf(file: StakedFile, ask: StakeAsk): StakeAnswer | null {
    const [{ session, request }, own] = [ask, this.#stakeOf(ask)];
    const countMax = 2 * this.#rangeCount < rangesMax ? stakeRangesMax : stakeRangesMin;
    if (own !== undefined && (own.recall !== null || own.file !== file || file.ranges.countOf(own) >= countMax)) return { kind: "ended" };
    if (file.lease !== "held") return null;
    const freeEndBytes = request.kind === "stake" ? this.#clearWay(file, ask, own) : this.#collect(file, ask) ? Infinity : 0;
    if (freeEndBytes < request.offsetBytes + request.lengthBytes) return null;
    const inode = ask.look();
    if (inode.kind === "refused") return inode;
    if (request.kind === "collect") return { kind: "granted", count: 0, inode };
    if (this.#rangeCount >= rangesMax || (own === undefined && this.countOf(session) >= sessionStakesMax)) return refusedForLong;
    return { kind: "granted", count: this.#grant(own ?? this.#begin(file, session, request.number), request, freeEndBytes), inode };
  }

  /** Returns up to where the request may get bytes. It passes no earlier request. */
  #clearWay(file: StakedFile, ask: StakeAsk, own: Stake | undefined): number {
    const { offsetBytes, lengthBytes } = ask.request;
    const inTheWay = file.ranges.ownersIn(offsetBytes, offsetBytes + lengthBytes).filter((stake) => stake !== own);
    for (const stake of inTheWay) this.#recall(stake, ask.session);
    if (inTheWay.length > 0) return 0;
    let endBytes = Number.MAX_SAFE_INTEGER;
    for (const { request } of file.waiting) {
      if (request === ask.request) break;
      if (request.kind === "stake" && request.offsetBytes + request.lengthBytes > offsetBytes)
        endBytes = Math.min(endBytes, request.offsetBytes);
    }
    return endBytes;
  }

  /** True when the stakes have ended that the request has met. Newer ones have newer writes. */
  #collect(file: StakedFile, ask: StakeAsk): boolean {
    const { offsetBytes, lengthBytes } = ask.request;
    let met = this.#met.get(ask);
    if (met === undefined) {
      const owners =
        lengthBytes === Number.MAX_SAFE_INTEGER ? [...file.stakes] : file.ranges.ownersIn(offsetBytes, offsetBytes + lengthBytes);
      // The mount waits for its own commands anyway.
      this.#met.set(ask, (met = owners.filter(({ session }) => session !== ask.session)));
      for (const stake of met) this.#recall(stake, ask.session);
    }
    while (met.length > 0 && !file.stakes.has(met.at(-1) as Stake)) met.pop();
    return met.length === 0;
  }

  #begin(file: StakedFile, session: ClientId, number: number): Stake {
    const stake: Stake = { session, number, file, recall: null };
    file.stakes.add(stake);
    this.#bySession.set(session, (this.#bySession.get(session) ?? new Map<number, Stake>()).set(number, stake));
    return stake;
  }

  /** Returns how many records of the forecast were free. Nobody is recalled for a forecast. */
  #grant(
    stake: Stake,
    { offsetBytes, lengthBytes, recordBytes, strideBytes, count }: StakeRequest & { readonly kind: "stake" },
    freeEndBytes: number,
  ): number {
    const { ranges, standIn, ino } = stake.file;
    assert(this.#leases.held(standIn, ino) === "write", "bytes are granted only while their stand-in has the lease");
    const [before, countMax] = [ranges.countOf(stake), recordBytes === 0 ? 0 : Math.min(count, forecastRecordsMax)];
    const wereFree = ranges.tryAdd(stake, offsetBytes, offsetBytes + lengthBytes);
    assert(wereFree, "granted bytes lie in no other stake");
    let grantedCount = 0;
    for (let at = offsetBytes; grantedCount < countMax; at += strideBytes, grantedCount++)
      if (at + recordBytes > freeEndBytes || !ranges.tryAdd(stake, at, at + recordBytes)) break;
    this.#rangeCount += ranges.countOf(stake) - before;
    return grantedCount;
  }

  /** All writes of the stake are applied. */
  unstake(session: ClientId, { ino, number, writeCount }: StakeRequest & { readonly kind: "unstake" }): void {
    const stake = this.#bySession.get(session)?.get(number);
    if (stake?.file.ino !== ino) return;
    this.#remove(stake);
    // A recall of the lease counts once, however many stakes it ends.
    const wasRecalled = stake.file.lease === "recalled" ? stake.file.stakes.size === 0 : stake.recall !== null;
    this.#shares.released(ino, writeCount, wasRecalled, this.#leases.nowMs());
    this.#goOn(stake.file);
  }

  #remove(stake: Stake): void {
    const [{ file, session }, own] = [stake, this.#bySession.get(stake.session)];
    this.#rangeCount -= file.ranges.countOf(stake);
    file.ranges.drop(stake);
    file.stakes.delete(stake);
    this.#recalled.delete(stake);
    if (own?.delete(stake.number) === true && own.size === 0) this.#bySession.delete(session);
  }

  #goOn(file: StakedFile): void {
    if (file.lease === "held") for (const ask of file.waiting) this.#serve(file, ask);
    if (file.stakes.size > 0 || (file.lease === "asked" && file.waiting.size > 0) || this.#files.get(file.ino) !== file) return;
    this.#files.delete(file.ino);
    this.#leases.drop(file.standIn);
    // They come behind those that have asked for the lease.
    for (const ask of file.waiting) this.ask(ask);
  }

  /** The session has no command under way, and uses these stakes no more. */
  drop(session: ClientId, within: (key: LeaseKey) => boolean = () => true): void {
    const stakes = [...(this.#bySession.get(session)?.values() ?? [])].filter(({ file }) => within(file.ino));
    for (const stake of stakes) this.#remove(stake);
    for (const { file } of stakes) this.#goOn(file);
  }

  /** After `LeaseTable.extract`: forgets these files, and returns who had stakes there. */
  extract(within: (key: LeaseKey) => boolean): { readonly session: ClientId; readonly ino: InodeNumber }[] {
    const files = [...this.#files.values()].filter(({ ino }) => within(ino));
    const stakes = files.flatMap((file) => [...file.stakes]);
    for (const stake of stakes) this.#remove(stake);
    for (const { ino, standIn } of files) {
      this.#files.delete(ino);
      this.#leases.drop(standIn);
    }
    return stakes.map(({ session, file }) => ({ session, ino: file.ino }));
  }

  countOf(session: ClientId): number {
    return this.#bySession.get(session)?.size ?? 0;
  }

  isWaitedFor(session: ClientId): boolean {
    return [...(this.#bySession.get(session)?.values() ?? [])].some(({ recall }) => recall !== null);
  }

  /** The waits for stakes and for leases, with sessions in the place of stand-ins. */
  waits(): LeaseWait[] {
    const fileOf = (id: ClientId): StakedFile | undefined =>
      isStandIn(id) ? this.#files.get(Number(id.slice(standInPrefix.length))) : undefined;
    const holdersOf = (id: ClientId): ClientId[] => (isStandIn(id) ? Array.from(fileOf(id)?.stakes ?? [], ({ session }) => session) : [id]);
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
