/**
 * Fetches what a step found missing, takes the answers into the partial state, and never asks twice for the same at once.
 *
 * Invariant: an answer is taken in only when it was asked in this session and the state still accepts it (partial-state.ts);
 * a refused answer is no error, the step asks again.
 */
import { assert, slotOfKey } from "@cfs/core";
import type { Clock, InodeNumber, RecordLease } from "@cfs/core";
import { DirectoryPrefetch, PlanDemand } from "@cfs/guesses";
import type { PrefetchParts } from "@cfs/guesses";
import { inlineBytesMax } from "@cfs/namespace";
import type { Missing } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { Leases } from "../leases/leases.ts";
import { getsPlan } from "../ports/file-plan.ts";
import type { FilePlans } from "../ports/file-plan.ts";
import { inodeOfRecord } from "../ports/miss.ts";
import type { Needed } from "../ports/miss.ts";
import type { ListedEntry, Remote } from "../ports/remote.ts";
import type { CachedInode } from "./inode-cache.ts";
import type { CacheBudgets, PartialState } from "./partial-state.ts";

/** When something was asked: after which command of which session. */
export interface Question {
  readonly seq: number;
  readonly epoch: number;
  /** How many leases had been given back (leases.ts). */
  readonly releases: number;
}

export interface FetchedPage {
  readonly question: Question;
  readonly entries: readonly ListedEntry[];
  readonly isEnd: boolean;
}

export interface FetcherParts {
  readonly clock: Clock;
  readonly remote: Remote;
  readonly state: PartialState;
  readonly durability: Durability;
  readonly leases: Pick<Leases, "releaseCount" | "isTrueSince" | "isHeld" | "fetches" | "isSharedSince" | "numberOf" | "endTurn">;
}

export class Fetcher {
  readonly #remote: Remote;
  readonly #state: PartialState;
  readonly #durability: Durability;
  readonly #leases: FetcherParts["leases"];
  readonly #inFlight: Map<string, Promise<void>> = new Map();
  readonly #planDemand: PlanDemand;
  readonly prefetch: DirectoryPrefetch;

  constructor({ clock, remote, state, durability, leases }: FetcherParts, budgets: CacheBudgets) {
    this.#remote = remote;
    this.#state = state;
    this.#durability = durability;
    this.#leases = leases;
    this.#planDemand = new PlanDemand(clock);
    this.prefetch = new DirectoryPrefetch({
      clock,
      entryCountOf: (directory) => state.peekInode(directory)?.inode?.entryCount,
      roomFor: (entryCount, withInline) => roomFor(budgets, state.held, entryCount, withInline),
      takeIn: async (directory, cookie, entryCount, withInline) => {
        const plans = this.#wantedPlans();
        // A guess recalls nothing.
        const page = leases.isHeld(directory) ? await this.page(directory, cookie, entryCount, withInline, plans) : null;
        if (page === null || !this.learnPage(directory, page)) return cookie;
        for (const { ino, inode } of plans === undefined ? [] : page.entries)
          if (inode !== null) this.#learnPlan(page.question, ino, plans);
        return page.isEnd ? null : (page.entries.at(-1)?.cookie ?? null);
      },
    });
  }

  /** A read of the file goes to the servers. */
  noteRead({ inode, plan, parent }: CachedInode, offsetBytes: number): void {
    if (offsetBytes !== 0 || inode === null || !getsPlan(inode) || this.#remote.carriesPlans !== true) return;
    this.#planDemand.noteFile();
    if (plan?.isUsable !== true && parent !== 0 && this.#planDemand.isOn && this.#leases.isHeld(parent)) this.prefetch.missedPlan(parent);
  }

  #wantedPlans(): FilePlans | undefined {
    return this.#remote.carriesPlans === true && this.#planDemand.isOn ? new Map() : undefined;
  }

  /** A plan is as true as the record that has come with it. */
  #learnPlan(question: Question, ino: InodeNumber, plans: FilePlans | undefined): void {
    const plan = plans?.get(ino);
    if (plan !== undefined && this.mayTake(question, ino)) this.#state.learnPlan(ino, plan, question.seq);
  }

  /** For an answer that knows the durable commands only. */
  #askSettled(): Question {
    return { ...this.ask(), seq: this.#durability.durableSeq };
  }

  ask(): Question {
    return { seq: this.#durability.lastSeq, epoch: this.#durability.epoch, releases: this.#leases.releaseCount };
  }

  /** Whether the answer is still true of this inode. */
  mayTake(question: Question, ino: InodeNumber): boolean {
    return this.#isLeasedSince(question, ino) && this.#state.acceptsFor(ino, question.seq);
  }

  /** The same for what a shared lease proves too. */
  #mayTakeRights(question: Question, ino: InodeNumber): boolean {
    return this.mayTake(question, ino) || (this.#isSharedSince(question, ino) && this.#state.acceptsFor(ino, question.seq));
  }

  #isSharedSince({ epoch, releases }: Question, ino: InodeNumber): boolean {
    return epoch === this.#durability.epoch && this.#leases.isSharedSince(ino, releases);
  }

  #isLeasedSince({ epoch, releases }: Question, ino: InodeNumber): boolean {
    return epoch === this.#durability.epoch && this.#leases.isTrueSince(ino, releases);
  }

  /** `forChange`: with a lease to write. Nothing is fetched beside it then, because others wait for the lease. */
  fetch(missing: Needed, forChange = false): Promise<void> {
    const key = `${forChange ? "change" : "read"} ${missing.mayShare === true ? "shared" : "exact"} ${keyOf(missing)}`;
    const fetched = this.#inFlight.get(key) ?? this.#start(key, missing, forChange);
    if (!forChange && this.#leases.isHeld(inodeOfRecord(missing))) this.#leases.fetches(fetched);
    // Readers that all want to change a directory would wait for the ends of each other's turns.
    if (forChange && missing.kind === "inode" && missing.mayShare === true) this.#leases.endTurn(missing.ino);
    return fetched;
  }

  /** One page of a listing; not taken into the state. It may lack the newest access times. */
  async page(parent: InodeNumber, cookie: number, limit: number, withInline: boolean, plans?: FilePlans): Promise<FetchedPage> {
    const durability = this.#durability;
    const isSettled = this.#isUnchanged(parent, "changeSeq");
    const needsAtimes = !isSettled && !durability.isAllDurable && !this.#state.accepts(durability.seqBeforeAtimes);
    const knownSeq = needsAtimes ? await this.#whenApplied(parent) : 0;
    const question = isSettled ? this.#askSettled() : { ...this.ask(), seq: Math.max(knownSeq, durability.seqBeforeAtimes) };
    const { entries, isEnd } = await this.#remote.fetchDirectory(parent, cookie, limit, withInline, isSettled ? "held" : "read", plans);
    // It may have passed the release of a lease. A later lease must not make those inodes true.
    return { question, entries: isSettled ? entries.map((entry) => this.#trueEntry(entry, question)) : entries, isEnd };
  }

  /** Resolves when the server of the directory has applied its commands up to the result. */
  async #whenApplied(parent: InodeNumber): Promise<number> {
    const { lastSeq } = this.#durability;
    // Commands for a dark shard do not become durable. A fetch waits only for those of its server.
    await (this.#remote.dark?.isEmpty === false ? this.#remote.fetchInode(parent, false, "read") : this.#durability.whenDurable());
    return lastSeq;
  }

  /** False when the page may no longer be taken in. */
  learnPage(parent: InodeNumber, page: FetchedPage): boolean {
    if (!this.mayTake(page.question, parent)) return false;
    for (const entry of page.entries) this.#state.learnEntry(parent, this.#trueEntry(entry, page.question), page.question.seq);
    this.#state.settle();
    return true;
  }

  /** Without the inode, where its lease was given back since the entry was asked for. */
  #trueEntry(entry: ListedEntry, { releases }: Question): ListedEntry {
    return entry.inode === null || this.#leases.isTrueSince(entry.ino, releases) ? entry : { ...entry, inode: null };
  }

  /** Tells the prefetch of a miss that a page of a directory would have answered. */
  #noteMiss(missing: Needed): void {
    if (missing.mayShare === true || missing.kind === "xattr") return;
    if (missing.kind === "dirent") return this.#missedIn(missing.parent, false);
    // A listing brings no lease on a file that another node may serve.
    if (missing.via !== undefined)
      return slotOfKey(missing.via) === slotOfKey(missing.ino) ? this.#missedIn(missing.via, false) : undefined;
    const parent = missing.withInline ? (this.#state.peekInode(missing.ino)?.parent ?? 0) : 0;
    if (parent === 0) return;
    this.#state.shares?.missedInline(parent);
    this.#missedIn(parent, true);
  }

  #missedIn(directory: InodeNumber, withInline: boolean): void {
    if (this.#leases.isHeld(directory)) this.prefetch.missed(directory, withInline);
  }

  #start(key: string, missing: Needed, forChange: boolean): Promise<void> {
    const isName = missing.kind === "dirent" && missing.mayShare === true;
    const fetching = (isName ? this.#fetchName(missing, forChange) : this.#fetchOne(missing, forChange)).finally(() =>
      this.#inFlight.delete(key),
    );
    this.#inFlight.set(key, fetching);
    if (!forChange) this.#noteMiss(missing);
    return fetching;
  }

  /**
   * A record that is missing was changed by no command on its way: such records are kept. So the
   * answer needs to know the durable commands only, and is quick. The same holds for what the
   * server knows about an unchanged inode: inline data, and its allocated bytes.
   */
  #leaseFor(missing: Missing, forChange: boolean): RecordLease {
    if (missing.kind === "xattr") return "read";
    const ino = inodeOfRecord(missing);
    if (!forChange && this.#leases.isHeld(ino))
      return (missing.kind === "inode" ? this.#isUnchanged(ino, "seq") : this.#keepsChanges(ino)) ? "held" : "read";
    const isAhead = this.#remote.isReleasing?.(ino) !== true && this.#state.inUse(ino)?.length === 0;
    if (forChange) return isAhead ? "writeAhead" : "write";
    return isAhead ? "readAhead" : "read";
  }

  #isUnchanged(ino: InodeNumber, by: "seq" | "changeSeq"): boolean {
    return (this.#state.peekInode(ino)?.[by] ?? 0) <= this.#durability.durableSeq && this.#keepsChanges(ino);
  }

  /** The cache has all records of the inode that commands on their way have changed. */
  #keepsChanges(ino: InodeNumber): boolean {
    return this.#leases.isHeld(ino) && this.#state.acceptsFor(ino, this.#durability.durableSeq);
  }

  async #fetchOne(missing: Needed, forChange: boolean): Promise<void> {
    const lease = this.#leaseFor(missing, forChange);
    const question = lease === "read" || lease === "write" ? this.ask() : this.#askSettled();
    const plans = forChange || missing.mayShare === true ? undefined : this.#wantedPlans();
    switch (missing.kind) {
      case "inode": {
        const inode = await this.#remote.fetchInode(missing.ino, missing.withInline, lease, missing.mayShare, plans);
        if (this.#mayTakeRights(question, missing.ino)) this.#state.learnInode(missing.ino, inode, question.seq);
        else if (inode !== null && this.#isLeasedSince(question, missing.ino)) this.#state.learnAllocated(inode, question.seq);
        this.#learnPlan(question, missing.ino, plans);
        break;
      }
      case "dirent": {
        const found = await this.#remote.fetchDirent(
          missing.parent,
          missing.name,
          this.prefetch.wantsContent(missing.parent),
          lease,
          plans,
        );
        if (!this.mayTake(question, missing.parent)) break;
        const isTrue = found !== null && this.#leases.isTrueSince(found.dirent.ino, question.releases);
        const learnt = found === null ? null : { dirent: found.dirent, inode: isTrue ? found.inode : null };
        this.#state.learnDirent(missing.parent, missing.name, learnt, question.seq);
        if (found !== null) this.#learnPlan(question, found.dirent.ino, plans);
        break;
      }
      case "xattr": {
        const value = await this.#remote.fetchXattr(missing.ino, missing.name);
        if (this.#mayTakeRights(question, missing.ino)) this.#state.learnXattr(missing.ino, missing.name, value);
        break;
      }
    }
    this.#state.settle();
  }

  /** A name of a shared directory. It passes the commands on their way that change other names. */
  async #fetchName(missing: Needed & { readonly kind: "dirent" }, forChange: boolean): Promise<void> {
    assert(this.#remote.fetchName !== undefined, "only a remote that knows names shares a directory");
    const [{ parent, name }, key, state] = [missing, inodeOfRecord(missing), this.#state];
    assert(state.shares !== null, "only a mount that has asked for it shares a directory");
    const isAhead = !state.isInUse(key) && this.#remote.isReleasing?.(key) !== true;
    const question = isAhead ? this.#askSettled() : this.ask();
    const mode = forChange ? "write" : "read";
    const wish = { ...state.shares.nextWish(parent), lease: isAhead ? (`${mode}Ahead` as const) : mode } as const;
    const plans = forChange ? undefined : this.#wantedPlans();
    const { leaseNumber, found } = await this.#remote.fetchName(parent, name, wish, plans);
    if (!this.#isSharedSince(question, parent) || this.#leases.numberOf(key) !== leaseNumber) return;
    state.learnLeasedName(key, parent, name, found?.dirent ?? null, question.seq);
    if (found !== null && this.mayTake(question, found.dirent.ino))
      state.learnChild(parent, { ...found.dirent, inode: found.inode }, question.seq);
    if (found !== null) this.#learnPlan(question, found.dirent.ino, plans);
    state.settle();
  }
}

function roomFor(
  budgets: CacheBudgets,
  held: PartialState["held"],
  count: number,
  withInline: boolean,
): ReturnType<PrefetchParts["roomFor"]> {
  if (count > budgets.namesPerDirectory) return "none";
  if (withInline) return count * inlineBytesMax <= budgets.inlineBytes ? "evicts" : "none";
  // A full cache stays a little below its budgets.
  if (held.inodes + count < 0.9 * budgets.inodes && held.names + count < 0.9 * budgets.names) return "free";
  return 2 * count <= Math.min(budgets.inodes, budgets.names) ? "evicts" : "none";
}

function keyOf(missing: Missing): string {
  switch (missing.kind) {
    case "inode":
      return missing.withInline ? `inline ${missing.ino}` : `inode ${missing.ino}`;
    case "dirent":
      return `dirent ${missing.parent} ${missing.name}`;
    case "xattr":
      return `xattr ${missing.ino} ${missing.name}`;
  }
}
