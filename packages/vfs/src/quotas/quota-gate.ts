/**
 * QUOTA and CROSS_DEVICE early: a server that refused a change later would find nobody to tell.
 *
 * The checks run inside a step, before its first change. Their result is called after the change.
 * Invariant: a call fails only when all earlier changes of this mount are durable, and the
 * coordinator has then found no room. Without trees and quotas nothing here asks a server.
 */
import { BackOff, CfsError, pause, RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { accountName, limitInForce } from "@cfs/namespace";
import type { Account, Amount, Inode, Measure, QuotaNews, QuotaReport, TreePlace } from "@cfs/namespace";
import { needsNone } from "../backlog/durability.ts";
import type { Durability } from "../backlog/durability.ts";
import type { SpaceQuestion, WrittenRange } from "../commands/space-gate.ts";
import { mustWait } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { FileSystemStatistics, QuotaAdvance } from "../ports/vfs.ts";
import { Credits } from "./credits.ts";
import type { CreditsParts } from "./credits.ts";

export interface QuotaGateParts extends CreditsParts {
  readonly durability: Durability;
  /** Gives up the deleted files that nobody uses any more. */
  readonly reap: () => void;
}

/** Spends the credit that a check has found. Null when there is nothing to pay. */
export type Charge = (() => void) | null;

/** A range that may be allocated already, and what its operation has learnt of that. */
export interface Filling extends Omit<WrittenRange, "ino"> {
  readonly question: SpaceQuestion;
}

type Owners = Pick<Inode, "uid" | "gid">;

const placesMax = 262_144;
/** Longer than the coordinator keeps the credit of a silent mount. */
const waitMaxMs = 15_000;
const nowhere: TreePlace = { border: 0, quotas: [] };

function accountsOf({ quotas }: TreePlace, { uid, gid }: Owners, advance?: QuotaAdvance): Account[] {
  const all: Account[] = [
    ...quotas.map((id): Account => ({ kind: "directory", id })),
    { kind: "user", id: uid },
    { kind: "group", id: gid },
  ];
  return advance === undefined ? all : all.filter((one) => !advance.accounts.some(({ kind, id }) => kind === one.kind && id === one.id));
}

export class QuotaGate {
  readonly #parts: QuotaGateParts;
  readonly #credits: Credits;
  #places = new RecentMap<InodeNumber, TreePlace>(placesMax);
  #movedSeq = 0;
  /** Under which the places were learnt. */
  #news: QuotaNews | null = null;

  constructor(parts: QuotaGateParts) {
    this.#parts = parts;
    this.#credits = new Credits(parts);
  }

  get isOn(): boolean {
    return this.#parts.remote.quotaNews?.hasQuotas === true;
  }

  get hasTrash(): boolean {
    return this.#parts.remote.quotaNews?.hasTrash === true;
  }

  get hasTrees(): boolean {
    return this.#parts.remote.quotaNews?.hasTrees === true;
  }

  /** No link or rename crosses a border. One may outdate `dedupeHome`, which is only a hint. */
  #knownPlace(ino: InodeNumber): TreePlace | undefined {
    const news = this.#parts.remote.quotaNews;
    if (news?.hasTrees !== true) return nowhere;
    if (news !== this.#news) [this.#news, this.#places] = [news, new RecentMap(placesMax)];
    return this.#places.get(ino);
  }

  #placeOf(ino: InodeNumber): TreePlace {
    const place = this.#knownPlace(ino);
    if (place !== undefined) return place;
    mustWait(async () => void (await this.#fetchPlace(ino)));
  }

  async #fetchPlace(ino: InodeNumber): Promise<TreePlace> {
    const { remote, durability } = this.#parts;
    const news = remote.quotaNews;
    // A server answers a tenant so for an inode that it does not have.
    const ask = () =>
      remote
        .fetchPlace(ino, 0, 0)
        .catch((reason: unknown) => (CfsError.from(reason).code === "STALE_HANDLE" ? null : Promise.reject(reason)));
    if (this.#movedSeq > durability.durableSeq) await this.#whenDurable();
    const wasDurable = durability.isAllDurable;
    let found = await ask();
    if (found === null && !wasDurable) found = await this.#whenDurable().then(ask);
    const place = found?.place ?? nowhere;
    if (news === this.#news) this.#places.set(ino, place);
    return place;
  }

  async #whenDurable(): Promise<void> {
    if (!this.#parts.durability.isAllDurable) await this.#parts.durability.whenDurable(needsNone);
  }

  /** The inode is new in the directory, or has come there from the trash. */
  placed(ino: InodeNumber, directory: InodeNumber): void {
    const place = this.#knownPlace(directory);
    if (place !== undefined && this.#news !== null) this.#places.set(ino, place);
  }

  /** Something has changed its place, and the server knows only when that is durable. */
  moved(): void {
    this.#places = new RecentMap(placesMax);
    this.#movedSeq = this.#parts.durability.lastSeq;
  }

  borderOf(ino: InodeNumber): TreePlace["border"] {
    return this.#placeOf(ino).border;
  }

  tenantOf(ino: InodeNumber): InodeNumber | undefined {
    return this.#placeOf(ino).tenant;
  }

  /** Where dedupe is on: new inodes of the directory belong into the shard of this one. */
  dedupeHomeOf(directory: InodeNumber): InodeNumber | undefined {
    return this.#parts.remote.quotaNews?.hasDedupe === true ? this.#placeOf(directory).dedupeHome : undefined;
  }

  /** For a link or a rename. */
  mustShareBorder(ino: InodeNumber, directory: InodeNumber): void {
    if (ino !== directory && this.borderOf(ino) !== this.borderOf(directory))
      throw quickError("CROSS_DEVICE", "a directory with a quota or another setting lies between the two places");
  }

  /** For an inode that comes into the directory. */
  checkInode(directory: InodeNumber, owners: Owners, bytes: number, advance?: QuotaAdvance): Charge {
    return this.isOn ? this.#check(accountsOf(this.#placeOf(directory), owners, advance), { bytes, inodes: 1 }) : null;
  }

  /** The file grows by `bytes` at most. */
  checkContent(inode: Inode, bytes: number, range: Filling | null, advance?: QuotaAdvance): Charge {
    if (!this.isOn || bytes <= 0) return null;
    const learnt = range?.question.unallocated;
    const isLearnt = range !== null && learnt?.offsetBytes === range.offsetBytes && learnt.lengthBytes === range.lengthBytes;
    const need = { bytes: isLearnt ? Math.min(bytes, learnt.bytes) : bytes, inodes: 0 };
    if (need.bytes === 0) return null;
    const mayShrink = range !== null && !isLearnt && (inode.allocatedBytes > 0 || inode.isAllocatedStale);
    return this.#check(
      accountsOf(this.#placeOf(inode.ino), inode, advance),
      need,
      mayShrink ? () => this.#learn(inode.ino, range, bytes) : null,
    );
  }

  async #learn(ino: InodeNumber, { offsetBytes, lengthBytes, question }: Filling, bytes: number): Promise<void> {
    const found = await this.#parts.remote.fetchPlace(ino, offsetBytes, lengthBytes);
    question.unallocated = { offsetBytes, lengthBytes, bytes: found?.unallocatedBytes ?? bytes };
  }

  checkOwners(
    inode: Inode,
    { uid = inode.uid, gid = inode.gid }: { readonly uid?: number | undefined; readonly gid?: number | undefined },
  ): Charge {
    if (!this.isOn) return null;
    const accounts = accountsOf(nowhere, { uid, gid }).filter(({ kind, id }) => id !== (kind === "user" ? inode.uid : inode.gid));
    return this.#check(accounts, { bytes: inode.allocatedBytes, inodes: 1 });
  }

  /** `shrink` finds out whether less is needed. */
  #check(accounts: readonly Account[], need: Amount, shrink: (() => Promise<void>) | null = null): Charge {
    const credits = this.#credits.covering(accounts, need);
    if (credits === null) mustWait(() => this.#obtain(accounts, need, shrink));
    return credits.length === 0 ? null : () => this.#credits.spend(credits, need);
  }

  async #obtain(accounts: readonly Account[], need: Amount, shrink: (() => Promise<void>) | null): Promise<void> {
    const { clock, reap } = this.#parts;
    if (shrink !== null && this.#credits.wasShort(accounts)) return shrink();
    const [pauses, endMs] = [new BackOff(5, 100), clock.monotonicMs() + waitMaxMs];
    for (let hasWaited = false; ; hasWaited = true) {
      const full = await this.#credits.ask(accounts, need);
      if (!this.isOn || this.#credits.covering(accounts, need) !== null) return;
      if (shrink !== null) return shrink();
      if (hasWaited && full !== null) throw quickError("QUOTA", `the quota of ${await this.#nameOf(full)} is used up`);
      if (hasWaited && clock.monotonicMs() > endMs && this.#credits.wasShort(accounts))
        throw quickError("QUOTA", "other mounts are using up the rest of a quota");
      reap();
      await this.#whenDurable();
      if (hasWaited) await pause(clock, pauses.next());
    }
  }

  /** A server can keep the path of a directory secret. */
  async #nameOf(account: Account): Promise<string> {
    if (account.kind !== "directory") return accountName(account);
    const path = await this.#parts.remote.fetchPath?.(account.id as InodeNumber).catch(() => null);
    return path ?? "a directory above it";
  }

  /** Of the directories around the inode, and of these accounts. The innermost is the first. */
  async reports(ino: InodeNumber | null, more: readonly Account[] = []): Promise<readonly QuotaReport[]> {
    if (!this.isOn) return [];
    const { quotas } = ino === null ? nowhere : (this.#knownPlace(ino) ?? (await this.#fetchPlace(ino)));
    if (quotas.length + more.length === 0) return [];
    this.#parts.reap();
    await this.#whenDurable();
    return this.#parts.remote.fetchQuotas([...quotas.map((id): Account => ({ kind: "directory", id })), ...more]);
  }

  /** For df: the quota with the least room takes the place of the file system. */
  async narrowed(whole: Promise<FileSystemStatistics>, ino: InodeNumber): Promise<FileSystemStatistics> {
    const [all, reports] = await Promise.all([whole, this.reports(ino)]);
    const { sec } = this.#parts.clock.wallTime();
    const tightest = (measure: Measure, unit: number): { total: number; free: number } | undefined =>
      reports
        .map((report) => ({ limit: limitInForce(report, measure, sec), used: report.used[measure] }))
        .filter(({ limit }) => limit < Infinity)
        .map(({ limit, used }) => ({ total: Math.floor(limit / unit), free: Math.floor(Math.max(0, limit - used) / unit) }))
        .sort((one, other) => one.free - other.free)[0];
    const [blocks, files] = [tightest("bytes", all.blockSizeBytes), tightest("inodes", 1)];
    return {
      ...all,
      ...(blocks && { blocks: blocks.total, blocksFree: blocks.free, blocksAvailable: Math.min(blocks.free, all.blocksAvailable) }),
      ...(files && { files: files.total, filesFree: files.free }),
    };
  }

  close(): Promise<void> {
    return this.#credits.close();
  }
}
