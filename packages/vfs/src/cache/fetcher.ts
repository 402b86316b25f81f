/**
 * Fetches what a step found missing, takes the answers into the partial state, and never asks twice for the same at once.
 *
 * Invariant: an answer is taken in only when it was asked in this session and the state still accepts it (partial-state.ts);
 * a refused answer is no error, the step asks again.
 */
import { assert, slotOfKey } from "@cfs/core";
import type { InodeNumber, Name, RecordLease } from "@cfs/core";
import { nameKeyOf } from "@cfs/namespace";
import type { Missing } from "@cfs/namespace";
import type { Durability } from "../commands/durability.ts";
import { inodeOfRecord } from "../leases/leases.ts";
import type { Leases, Needed } from "../leases/leases.ts";
import type { FetchedName, ListedEntry, Remote } from "../remote.ts";
import { KeptNames } from "./kept-names.ts";
import type { PartialState } from "./partial-state.ts";
import type { DirectoryPrefetch } from "./prefetch.ts";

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
  readonly remote: Remote;
  readonly state: PartialState;
  readonly durability: Durability;
  readonly leases: Pick<
    Leases,
    | "releaseCount"
    | "isTrueSince"
    | "isHeld"
    | "isContested"
    | "isPinned"
    | "isWriter"
    | "fetches"
    | "isSharedSince"
    | "numberOf"
    | "endTurn"
  >;
}

export class Fetcher {
  readonly #remote: Remote;
  readonly #state: PartialState;
  readonly #durability: Durability;
  readonly #leases: FetcherParts["leases"];
  readonly #inFlight: Map<string, Promise<void>> = new Map();
  readonly #keptNames: KeptNames;
  /** Set after construction, because prefetching fetches pages through here. */
  namePrefetch: DirectoryPrefetch | null = null;
  leasePrefetch: DirectoryPrefetch | null = null;
  inlinePrefetch: DirectoryPrefetch | null = null;

  constructor(parts: FetcherParts) {
    this.#remote = parts.remote;
    this.#state = parts.state;
    this.#durability = parts.durability;
    this.#leases = parts.leases;
    this.#keptNames = new KeptNames({
      ...parts,
      ask: () => (this.#state.accepts(this.#durability.durableSeq) ? this.#askSettled() : null),
      mayTake: (question, parent) => this.mayTake(question, parent),
    });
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
    const fetched = this.#inFlight.get(key) ?? (forChange ? null : this.#prefetched(missing)) ?? this.#start(key, missing, forChange);
    if (!forChange && this.#leases.isHeld(inodeOfRecord(missing))) this.#leases.fetches(fetched);
    // Readers that all want to change a directory would wait for the ends of each other's turns.
    if (forChange && missing.kind === "inode" && missing.mayShare === true) this.#leases.endTurn(missing.ino);
    return fetched;
  }

  /** One page of a listing; not taken into the state. It may lack the newest access times. */
  async page(parent: InodeNumber, cookie: number, limit: number, withInline: boolean): Promise<FetchedPage> {
    const durability = this.#durability;
    const isSettled = this.#isUnchanged(parent, "changeSeq");
    const needsAtimes = !isSettled && !durability.isAllDurable && !this.#state.accepts(durability.seqBeforeAtimes);
    const knownSeq = needsAtimes ? await this.#whenApplied(parent) : 0;
    const question = isSettled ? this.#askSettled() : { ...this.ask(), seq: Math.max(knownSeq, durability.seqBeforeAtimes) };
    const { entries, isEnd } = await this.#remote.fetchDirectory(parent, cookie, limit, withInline, isSettled ? "held" : "read");
    // It may have passed the release of a lease. A later lease must not make those inodes true.
    return { question, entries: isSettled ? entries.map((entry) => this.#trueEntry(entry, question)) : entries, isEnd };
  }

  /** A small directory that nobody waits for yet. Null when it cannot be had at once. */
  async pageAhead(parent: InodeNumber, entryCount: number): Promise<FetchedPage | null> {
    if (!this.#isUnchanged(parent, "changeSeq")) return this.page(parent, 0, entryCount + 1, false);
    const question = this.#askSettled();
    const page = await this.#remote.fetchFirstPage(parent, entryCount);
    return page && { question, entries: page.entries.map((entry) => this.#trueEntry(entry, question)), isEnd: page.isEnd };
  }

  /** A directory that nobody waits for yet, without a recall. Fails if another mount writes it. */
  async inodeAhead(ino: InodeNumber): Promise<void> {
    if (this.#remote.sharesWork !== true || this.#remote.dark?.has(ino) === true || this.#state.inUse(ino)?.length !== 0) return;
    const question = this.#askSettled();
    const inode = await this.#remote.fetchInode(ino, false, "ifFree");
    if (this.mayTake(question, ino)) this.#state.learnInode(ino, inode, question.seq);
    this.#state.settle();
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

  #prefetched(missing: Needed): Promise<void> | null {
    if (missing.mayShare === true) return null;
    if (missing.kind === "dirent") {
      const { parent, name } = missing;
      const isContested = this.#leases.isContested(parent);
      if (isContested && !this.#leases.isHeld(parent)) return null;
      // A writer mostly asks for names that are not there. What a reader learns outlasts the turn.
      if (isContested && this.#leases.isWriter(parent)) return this.#keptNames.noteMiss(parent);
      return this.namePrefetch?.noteMiss(parent, () => name) ?? null;
    }
    const { via } = missing;
    // A listing brings no lease on a file that is contested, or that another node may serve.
    if (via !== undefined && slotOfKey(via.parent) === slotOfKey(missing.ino) && !this.#leases.isContested(missing.ino))
      return this.#leases.isHeld(via.parent) ? (this.leasePrefetch?.noteMiss(via.parent, () => via.name) ?? null) : null;
    if (missing.kind !== "inode" || !missing.withInline) return null;
    const known = this.#state.peekInode(missing.ino);
    if (known === undefined || known.parent === 0 || this.inlinePrefetch === null) return null;
    this.#state.shares?.missedInline(known.parent);
    // An operation with a pin must not wait for the lease on the directory.
    if (this.#leases.isPinned(missing.ino) || !this.#leases.isHeld(known.parent)) return null;
    return this.inlinePrefetch.noteMiss(known.parent, () => known.cookie);
  }

  #start(key: string, missing: Needed, forChange: boolean): Promise<void> {
    const isName = missing.kind === "dirent" && missing.mayShare === true;
    const fetching = (isName ? this.#fetchName(missing, forChange) : this.#fetchOne(missing, forChange)).finally(() =>
      this.#inFlight.delete(key),
    );
    this.#inFlight.set(key, fetching);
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
    // The release of a contested lease may still wait behind commands.
    const isAhead = !this.#leases.isContested(ino) && this.#state.inUse(ino)?.length === 0;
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
    switch (missing.kind) {
      case "inode": {
        const inode = await this.#remote.fetchInode(missing.ino, missing.withInline, lease, missing.mayShare);
        if (this.#mayTakeRights(question, missing.ino)) this.#state.learnInode(missing.ino, inode, question.seq);
        else if (inode !== null && this.#isLeasedSince(question, missing.ino)) this.#state.learnAllocated(inode, question.seq);
        break;
      }
      case "dirent": {
        const found = await this.#fetchDirent(missing.parent, missing.name, lease);
        if (!this.mayTake(question, missing.parent)) break;
        const isTrue = found !== null && this.#leases.isTrueSince(found.dirent.ino, question.releases);
        const learnt = found === null ? null : { dirent: found.dirent, inode: isTrue ? found.inode : null };
        this.#state.learnDirent(missing.parent, missing.name, learnt, question.seq);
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
    // The release of a contested name may still wait behind commands.
    const isAhead = !state.isInUse(key) && !this.#leases.isContested(key);
    const question = isAhead ? this.#askSettled() : this.ask();
    const mode = forChange ? "write" : "read";
    const wish = { ...state.shares.nextWish(parent, name), lease: isAhead ? (`${mode}Ahead` as const) : mode } as const;
    const answers = await this.#remote.fetchName(parent, name, wish);
    if (!this.#isSharedSince(question, parent)) return;
    for (const answer of answers) this.#learnName(parent, answer, question, answer.name !== name);
    state.settle();
  }

  #learnName(parent: InodeNumber, { name, leaseNumber, found }: FetchedName, question: Question, isGuess: boolean): void {
    const [key, state] = [nameKeyOf(parent, name), this.#state];
    if (this.#leases.numberOf(key) !== leaseNumber) return;
    if (isGuess) state.shares?.guessed(parent, key);
    state.sharedNames.learn(key, { parent, name, dirent: found?.dirent ?? null }, question.seq);
    if (found !== null && this.mayTake(question, found.dirent.ino))
      state.learnChild(parent, { ...found.dirent, inode: found.inode }, question.seq);
  }

  #fetchDirent(parent: InodeNumber, name: Name, lease: RecordLease): ReturnType<Remote["fetchDirent"]> {
    return this.#remote.fetchDirent(parent, name, this.inlinePrefetch?.isWarm(parent) === true, lease);
  }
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
