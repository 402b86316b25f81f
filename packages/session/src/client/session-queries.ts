/** What a mount asks of its server, and how the answers are read. Each can be asked again. */
import { CfsError } from "@cfs/core";
import type { FileLock, InodeNumber, Name, NamesMark, NewNamesAnswer, RecordLease, WantedLease } from "@cfs/core";
import type {
  Account,
  CreditAnswer,
  CreditWish,
  FeedPage,
  Inode,
  NamedDirent,
  QuotaNews,
  QuotaReport,
  RangeAnswer,
  RangeRequest,
  WatchEvent,
  WatchQuery,
} from "@cfs/namespace";
import { allottedBytesMax, decodeAllotment } from "../format/allotment-format.ts";
import type { Allotment, JoinedWrites } from "../format/allotment-format.ts";
import { decodeFirstPages } from "../format/first-pages-format.ts";
import { testNumberCount, testOfNumbers } from "../format/lease-format.ts";
import { decodePlan } from "../format/plan-format.ts";
import type { PlanPiece, PlanStride } from "../format/plan-format.ts";
import { quotaAccountsMax } from "../format/quota-format.ts";
import type { QuotaRequest } from "../format/quota-format.ts";
import {
  decodeDirectoryReply,
  decodeDirentReply,
  decodeInodeReply,
  decodeNameReply,
  decodeNewNamesReply,
  decodeNumbersReply,
  decodeXattrReply,
} from "../format/reply-format.ts";
import type { Request } from "../format/session-format.ts";
import type {
  FetchedName,
  FetchedSortedPage,
  FilePlans,
  FileSystemStatistics,
  FoundPlace,
  ListedEntry,
  NameWish,
  ReadResult,
  SortedQuery,
  VfsWait,
} from "@cfs/vfs";
import { decodeSortedReply } from "../format/sorted-format.ts";
import { decodeRangeAnswer } from "../format/range-format.ts";
import { decodeTrashPage } from "../format/trash-format.ts";
import type { TrashPage, TrashQuery } from "../format/trash-format.ts";
import { decodeSnapshotsReply } from "../format/view-format.ts";
import type { SnapshotEntry } from "../format/view-format.ts";
import { decodeWatchPage } from "../format/watch-format.ts";
import type { KeptPlans } from "./kept-plans.ts";

export interface Answer {
  readonly body: Uint8Array;
  readonly payload: Uint8Array;
}

export interface ListedPage {
  readonly entries: readonly ListedEntry[];
  readonly isEnd: boolean;
}

function listedPageOf(body: Uint8Array): ListedPage {
  const { entries, isEnd } = decodeDirectoryReply(body);
  return { entries: entries.map(({ dirent, inode }) => ({ ...dirent, inode })), isEnd };
}

type RecordRequest = Request & { readonly kind: "inode" | "dirent" | "directory" };

function wanting(plans: FilePlans | undefined, request: RecordRequest): RecordRequest {
  return plans === undefined ? request : { ...request, withPlans: true };
}

export abstract class SessionQueries {
  /**
   * `isServers`: when it is interrupted, the server is asked, and its answer counts: it may have
   * done it already.
   */
  protected abstract ask(request: Request, wait?: VfsWait, isServers?: boolean): Promise<Answer>;
  /** Null until the coordinator says something. */
  quotaNews: QuotaNews | null = null;
  /** Takes back the memory of a received payload. */
  protected readonly give: (buffer: Uint8Array) => void;

  /** Without it, no answer gives plans. */
  protected readonly keptPlans: KeptPlans | undefined;

  constructor(give: (buffer: Uint8Array) => void, keptPlans?: KeptPlans) {
    this.give = give;
    this.keptPlans = keptPlans;
  }

  /** The body of an answer with records. Its payload goes into `plans`. */
  #recordsOf({ body, payload }: Answer, plans: FilePlans | undefined): Uint8Array {
    if (payload.length === 0) return body;
    // A part of Node's pool of buffers would keep all of that pool alive.
    const copy = new Uint8Array(payload);
    this.give(payload);
    if (plans !== undefined) this.keptPlans?.take(copy, plans);
    return body;
  }

  async takeLeases(leases: readonly WantedLease[]): Promise<void> {
    // Each slot may have another server.
    for (const lease of leases) await this.ask({ kind: "lease", leases: [lease] });
  }

  async askRange(request: RangeRequest): Promise<RangeAnswer> {
    return decodeRangeAnswer((await this.ask(request)).body);
  }

  async lock(lock: FileLock, waits: boolean, wait?: VfsWait): Promise<void> {
    await this.ask({ kind: "lock", lock: { ...lock, action: waits ? "wait" : "try" } }, wait, true);
  }

  async unlock(lock: FileLock): Promise<void> {
    await this.ask({ kind: "lock", lock: { ...lock, action: "unlock" } });
  }

  async testLock(lock: FileLock): Promise<FileLock | null> {
    const { body } = await this.ask({ kind: "lock", lock: { ...lock, action: "test" } });
    const held = testOfNumbers(decodeNumbersReply(body, testNumberCount));
    return held && { ...lock, ...held };
  }

  async takeGrant(shard: number): Promise<{ readonly begin: number; readonly end: number }> {
    const { body } = await this.ask({ kind: "grant", shard });
    const [begin, end] = decodeNumbersReply(body, 2) as [number, number];
    return { begin, end };
  }

  async fetchInode(
    ino: InodeNumber,
    withInline: boolean,
    lease: RecordLease = "read",
    mayShare = false,
    plans?: FilePlans,
  ): Promise<Inode | null> {
    const request = wanting(plans, { kind: "inode", ino, withInline, lease, ...(mayShare && { mayShare }) });
    let answer: Answer;
    try {
      answer = await this.ask(request);
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "NOT_SUPPORTED") throw reason;
      answer = await this.ask({ ...request, knowsOrigins: true });
    }
    return decodeInodeReply(this.#recordsOf(answer, plans));
  }

  async lookAtOrigin(ino: InodeNumber, name: Name | null, isForWrite = false): Promise<number | null> {
    const [coded] = decodeNumbersReply((await this.ask({ kind: "origin", ino, name, isForWrite })).body, 1) as [number];
    return coded === 0 ? null : coded - 1;
  }

  async fetchDirent(
    parent: InodeNumber,
    name: Name,
    withInline: boolean,
    lease: RecordLease = "read",
    plans?: FilePlans,
  ): Promise<{ readonly dirent: NamedDirent; readonly inode: Inode | null } | null> {
    const request = wanting(plans, { kind: "dirent", parent, name, withInline, lease });
    return decodeDirentReply(this.#recordsOf(await this.ask(request), plans));
  }

  async fetchName(parent: InodeNumber, name: Name, { withInline, lease, isWriter }: NameWish, plans?: FilePlans): Promise<FetchedName> {
    const request = { kind: "dirent", parent, name, withInline, lease, mayShare: true, ...(isWriter && { isWriter }) } as const;
    return decodeNameReply(this.#recordsOf(await this.ask(wanting(plans, request)), plans));
  }

  async fetchDirectory(
    parent: InodeNumber,
    cookie: number,
    limit: number,
    withInline: boolean,
    lease: RecordLease = "read",
    plans?: FilePlans,
  ): Promise<ListedPage> {
    const request = wanting(plans, { kind: "directory", parent, cookie, limit, withInline, lease });
    return listedPageOf(this.#recordsOf(await this.ask(request), plans));
  }

  /** Only mounts before 0.5.0 ask this. Tests ask it in their place. */
  async fetchFirstPages(parents: readonly InodeNumber[]): Promise<Map<InodeNumber, ListedPage>> {
    const pages = decodeFirstPages((await this.ask({ kind: "firstPages", parents })).body);
    return new Map([...pages].map(([parent, body]) => [parent, listedPageOf(body)]));
  }

  async fetchSorted(parent: InodeNumber, query: SortedQuery): Promise<FetchedSortedPage> {
    return decodeSortedReply((await this.ask({ kind: "sorted", parent, ...query })).body);
  }

  /** Only mounts before 0.5.0 ask this. Tests ask it in their place. */
  async fetchNewNames(parent: InodeNumber, since: NamesMark): Promise<NewNamesAnswer> {
    return decodeNewNamesReply((await this.ask({ kind: "names", parent, since })).body);
  }

  async fetchXattr(ino: InodeNumber, name: string): Promise<Uint8Array | null> {
    return decodeXattrReply((await this.ask({ kind: "xattr", ino, name })).body);
  }

  async read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult> {
    const { payload } = await this.ask({ kind: "read", ino, offsetBytes, lengthBytes }, wait);
    if (payload.length === 0) return { lengthBytes: 0, parts: [], release: () => undefined };
    return { lengthBytes: payload.length, parts: [payload], release: () => this.give(payload) };
  }

  async fetchPlan(ino: InodeNumber, offsetBytes: number, lengthBytes: number, stride?: PlanStride): Promise<readonly PlanPiece[]> {
    return decodePlan((await this.ask({ kind: "plan", ino, offsetBytes, lengthBytes, ...(stride && { stride }) })).body);
  }

  async allot(ino: InodeNumber, lengthBytes: number, kin?: readonly InodeNumber[]): Promise<Allotment> {
    return decodeAllotment((await this.ask({ kind: "allot", ino, lengthBytes, kin })).body, lengthBytes > allottedBytesMax);
  }

  /** True: the server has also taken the writes. */
  async storeAllotted(ino: InodeNumber, token: string, joined?: JoinedWrites): Promise<boolean> {
    return (await this.ask({ kind: "store", ino, token, joined })).body.length > 0;
  }

  async seek(ino: InodeNumber, offsetBytes: number, whence: number): Promise<number> {
    return (decodeNumbersReply((await this.ask({ kind: "seek", ino, offsetBytes, whence })).body, 1) as [number])[0];
  }

  async promisedBytes(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<number> {
    const { body } = await this.ask({ kind: "promised", ino, offsetBytes, lengthBytes });
    return (decodeNumbersReply(body, 1) as [number])[0];
  }

  async fetchPath(ino: InodeNumber): Promise<string | null> {
    const { body } = await this.ask({ kind: "path", ino });
    return body.length === 0 ? null : Buffer.from(body).toString("utf8");
  }

  /** The snapshots that show the directory, the oldest first. */
  async fetchSnapshots(ino: InodeNumber): Promise<readonly SnapshotEntry[]> {
    return decodeSnapshotsReply((await this.ask({ kind: "snapshots", ino })).body);
  }

  /** The server waits a moment for events. */
  async watch(query: WatchQuery): Promise<FeedPage<WatchEvent>> {
    return decodeWatchPage((await this.ask({ kind: "watch", query })).body);
  }

  async askTrash(query: TrashQuery): Promise<TrashPage> {
    return decodeTrashPage((await this.ask({ kind: "trash", query })).body);
  }

  async #askOfQuotas<Reply>(request: QuotaRequest): Promise<Reply> {
    return JSON.parse(Buffer.from((await this.ask(request)).body).toString()) as Reply;
  }

  fetchPlace(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<FoundPlace | null> {
    return this.#askOfQuotas({ kind: "place", ino, offsetBytes, lengthBytes });
  }

  askCredit(wishes: readonly CreditWish[]): Promise<readonly (CreditAnswer | null)[]> {
    return this.#askOfQuotas({ kind: "credit", wishes });
  }

  async fetchQuotas(accounts: readonly Account[]): Promise<readonly QuotaReport[]> {
    const reports: QuotaReport[] = [];
    for (let at = 0; at < accounts.length; at += quotaAccountsMax)
      reports.push(...(await this.#askOfQuotas<QuotaReport[]>({ kind: "quotas", accounts: accounts.slice(at, at + quotaAccountsMax) })));
    return reports;
  }

  /** Calls fail with STALE_HANDLE once the snapshot is deleted. */
  viewAt(cut: number): ViewQueries {
    return new QueriesBy(this.give, (request, wait) => this.ask({ kind: "view", cut, request }, wait), this.keptPlans);
  }

  async statistics(): Promise<FileSystemStatistics> {
    const numbers = decodeNumbersReply((await this.ask({ kind: "statistics" })).body, 7);
    const [blockSizeBytes, blocks, blocksFree, blocksAvailable, files, filesFree, nameBytesMax] = numbers as [
      number,
      number,
      number,
      number,
      number,
      number,
      number,
    ];
    return { blockSizeBytes, blocks, blocksFree, blocksAvailable, files, filesFree, nameBytesMax };
  }
}

export type ViewQueries = Pick<
  SessionQueries,
  "fetchInode" | "fetchDirent" | "fetchDirectory" | "fetchXattr" | "read" | "fetchPlan" | "seek"
>;

class QueriesBy extends SessionQueries {
  protected readonly ask: (request: Request, wait?: VfsWait) => Promise<Answer>;

  constructor(give: (buffer: Uint8Array) => void, ask: (request: Request, wait?: VfsWait) => Promise<Answer>, keptPlans?: KeptPlans) {
    super(give, keptPlans);
    this.ask = ask;
  }
}
