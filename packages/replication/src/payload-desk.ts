/**
 * Payloads of one group on their way: which are at hand, who holds which, and how far the commit gate is open.
 *
 * The rule: an entry commits when a majority has the entry and enough voters have its payload
 * durably: two of three, or three of five. The leader sends payloads beside the append to so many
 * followers, its mates. The others get an append when its payloads have all their copies ("the gate
 * passed"). A follower takes an entry only with its payload, or when the gate passed it. So every
 * majority that has an entry also has its payload, and a new leader can commit what it inherits.
 *
 * `held` of a replica: it has the payload of every entry up to there, not counting entries that are committed or that the gate passed: both
 * are facts about an entry (not an index) that stay true whoever leads. So a follower keeps the second only for entries that are known to be
 * those of the leader that said it, and forgets it with the entry. Messages that must wait are late for Raft, which takes them for delayed.
 */
import { assert } from "@cfs/core";
import type { AppendMessage, Entry, Message } from "raft-ts";
import type { DriverRules } from "./driver-rules.ts";
import { hasPayload, payloadOf } from "./envelope-format.ts";
import type { GroupEntries } from "./group-entries.ts";
import type { GroupId, Payload } from "./group-log.ts";
import { assertInEachMajority, payloadCopies } from "./payload-replicas.ts";
import type { PeerRanks } from "./payload-replicas.ts";
import type { PeerId, PeerItem } from "./peers.ts";
import { bytesUpTo } from "./skipped-entries.ts";

export interface PayloadDeskParts {
  readonly group: GroupId;
  /** This replica. */
  readonly self: number;
  /** What is durable. */
  readonly entries: GroupEntries;
  readonly rules: DriverRules;
  readonly crc32c: (bytes: Uint8Array) => number;
  readonly read: (index: number) => Promise<Uint8Array>;
  readonly send: (replica: number, item: PeerItem) => void;
  /** Something may go on that could not before. */
  readonly wake: () => void;
  /** Shared by all groups of the node. */
  readonly budget: PayloadBudget;
  readonly ranks: PeerRanks;
  readonly peerOf: (replica: number) => PeerId | null;
}

export interface PayloadDeskOptions {
  /** Payloads at hand, in bytes. */
  readonly nearBytesMax: number;
  /** A mate that does not answer for so many ticks is not the mate any more. */
  readonly mateTicks: number;
  /** An append with so many bytes goes to a spare voter after its commit, so that it can be skipped. */
  readonly lateBytes: number;
}

export interface PayloadBudget {
  usedBytes: number;
  readonly bytesMax: number;
}

interface Near {
  readonly payload: Payload;
  /** Its entry was given to Raft: it must not be dropped before both are durable. */
  isAdmitted: boolean;
}

/** Appends that wait for one follower; beyond it they are lost, and Raft sends them again. */
const queueMax = 256;
/** Payloads asked for at once. */
const wantMax = 16;
/** After a mate was late, all voters get their appends at once for up to so long. */
const doubtTicks = 20;

const keyOf = (index: number, term: number): string => `${index}/${term}`;

export class PayloadDesk {
  readonly #parts: PayloadDeskParts;
  readonly #options: PayloadDeskOptions;
  readonly #near: Map<string, Near> = new Map();
  #nearBytes = 0;
  /** As described above, of this replica; of the others while this one leads. */
  #held = 0;
  readonly #heldByOthers: Map<number, number> = new Map();
  /** While leading. */
  #gate = 0;
  #committed = 0;
  /** Ahead of `#committed` while the log is written. */
  #announced = 0;
  /** Entries of this log up to here passed some leader's gate. */
  #passed = 0;
  /** What the leader of the term said of its gate, and how far this log is known to match its own. */
  #told = { term: 0, gate: 0, match: 0, reported: 0 };
  #isLeader = false;
  #voters: readonly number[] = [];
  #mates: readonly number[] = [];
  /** The change of the ranks after which the mates were chosen. */
  #matesAt = 0;
  /** The gate is stuck, so every voter gets payloads until it moves. */
  #isSpreading = false;
  #stuckTicks = 0;
  #stuckAt = 0;
  /** The end of the log at the last tick, and at the one before it. */
  #dueIndex = 0;
  #overdueIndex = 0;
  #doubtTicksLeft = 0;
  readonly #queues: Map<number, AppendMessage[]> = new Map();
  readonly #loading: Set<string> = new Set();

  constructor(parts: PayloadDeskParts, options: PayloadDeskOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  get heldIndex(): number {
    return this.#held;
  }

  get gateIndex(): number {
    return this.#gate;
  }

  /** The followers that get payloads while this replica leads. */
  get mates(): readonly number[] {
    return this.#mates;
  }

  /**
   * The followers whose answers a commit counts on. The one spare voter of three is among them: it
   * may be the only survivor of a disaster.
   */
  get quorum(): readonly number[] {
    const { length } = this.#voters;
    return this.#doubtTicksLeft === 0 && length > 3 && 2 * (this.#mates.length + 1) > length ? this.#mates : this.#voters;
  }

  get voters(): readonly number[] {
    return this.#voters;
  }

  get nearBytes(): number {
    return this.#nearBytes;
  }

  /** False: too much is on its way. */
  hasRoom(sizeBytes: number): boolean {
    const { budget } = this.#parts;
    const fits = this.#nearBytes + sizeBytes <= this.#options.nearBytesMax && budget.usedBytes + sizeBytes <= budget.bytesMax;
    return fits || this.#near.size === 0;
  }

  /** The payload of an entry that this leader just proposed. */
  propose(payload: Payload): void {
    this.#put(payload, true);
    if (this.#matesAt !== this.#parts.ranks.changeCount) this.#chooseMates();
  }

  /** Payloads from another node. What finds no room is lost, the last ones first: the entries before them can be taken. */
  receive(payloads: readonly Payload[]): void {
    let sizeBytes = 0;
    for (const { bytes } of payloads) sizeBytes += bytes.length;
    if (!this.hasRoom(sizeBytes)) this.#dropStrays();
    for (const payload of payloads) {
      if (this.#near.has(keyOf(payload.index, payload.term))) continue;
      if (!this.hasRoom(payload.bytes.length)) break;
      this.#put(payload, false);
    }
    this.#parts.wake();
  }

  #put(payload: Payload, isAdmitted: boolean): void {
    this.#near.set(keyOf(payload.index, payload.term), { payload, isAdmitted });
    this.#nearBytes += payload.bytes.length;
    this.#parts.budget.usedBytes += payload.bytes.length;
  }

  #drop(key: string): void {
    const sizeBytes = this.#near.get(key)?.payload.bytes.length ?? 0;
    this.#nearBytes -= sizeBytes;
    this.#parts.budget.usedBytes -= sizeBytes;
    this.#near.delete(key);
  }

  /** The group goes: its share of the budget is given back. */
  close(): void {
    for (const key of this.#near.keys()) this.#drop(key);
    this.follow();
  }

  /** Everything that Raft has is durable. A leader gets no other entries: what belongs to none here is of no use. */
  #dropOutdated(): void {
    for (const [key, near] of this.#near) {
      const { index, term } = near.payload;
      if (!this.#isLeader) near.isAdmitted = false;
      else if (this.#parts.entries.at(index)?.term !== term) this.#drop(key);
    }
  }

  #dropStrays(): void {
    for (const [key, { isAdmitted }] of this.#near) if (!isAdmitted) this.#drop(key);
  }

  /** The part of an append that may be taken: entries from the first one without its payload on are cut off. */
  admit(message: AppendMessage, gate: number): AppendMessage {
    if (message.term > this.#told.term) this.#told = { term: message.term, gate, match: 0, reported: 0 };
    else if (message.term === this.#told.term) this.#told.gate = Math.max(this.#told.gate, gate);
    for (const [at, entry] of message.entries.entries()) {
      if (!hasPayload(entry) || this.#isHere(entry)) continue;
      if (!this.#parts.rules.mayTakeEntry(entry, false, Math.max(gate, this.#committed))) {
        return { ...message, entries: message.entries.slice(0, at) };
      }
    }
    return message;
  }

  /** At hand and the right one, or durable. */
  #isHere(entry: Entry): boolean {
    const near = this.#near.get(keyOf(entry.index, entry.term));
    if (near !== undefined && this.#fits(entry, near.payload)) {
      near.isAdmitted = true;
      return true;
    }
    return this.#parts.entries.hasPayload(entry.index, entry.term);
  }

  #fits(entry: Entry, payload: Payload): boolean {
    const head = payloadOf(entry);
    return head !== null && head.sizeBytes === payload.bytes.length && head.crc === this.#parts.crc32c(payload.bytes);
  }

  /** What is to be written with these entries, and what came for entries that are in the log already. */
  payloadsFor(entries: readonly Entry[]): readonly Payload[] {
    if (this.#near.size === 0) return [];
    const found: Payload[] = [];
    for (const entry of entries) {
      const near = this.#near.get(keyOf(entry.index, entry.term));
      if (near !== undefined) found.push(near.payload);
    }
    const begin = entries[0]?.index ?? Number.MAX_SAFE_INTEGER;
    for (const { payload, isAdmitted } of this.#near.values()) {
      if (isAdmitted || payload.index >= begin) continue;
      const entry = this.#parts.entries.at(payload.index);
      if (entry?.term !== payload.term || this.#parts.entries.hasPayload(payload.index, payload.term)) continue;
      if (this.#fits(entry, payload)) found.push(payload);
    }
    return found;
  }

  /** The log is about to be cut at `index`. */
  cut(index: number): void {
    this.#held = Math.min(this.#held, index - 1);
    this.#passed = Math.min(this.#passed, index - 1);
  }

  /** Entries and payloads were written, or `committed` rose. */
  advance(committed: number): void {
    this.#committed = committed;
    this.#count();
    this.#forget();
    if (!this.#isLeader) return;
    this.#gate = Math.max(this.#gate, committed);
    this.#moveGate();
  }

  /** Raft has committed so far. The appends that waited for that must leave before their batch. */
  announce(commitIndex: number): void {
    this.#announced = commitIndex;
    this.#flush();
  }

  #count(): void {
    const { entries } = this.#parts;
    let held = Math.max(this.#held, this.#committed, this.#passed, entries.snapshot.index);
    for (; held < entries.lastIndex; held++) {
      const entry = entries.at(held + 1) as Entry;
      if (hasPayload(entry) && !entries.hasPayload(entry.index, entry.term)) break;
    }
    this.#held = Math.min(held, entries.lastIndex);
  }

  #promisedIndex(): number {
    let last = 0;
    for (const { payload } of this.#near.values()) last = Math.max(last, payload.index);
    return last;
  }

  /** Drops payloads that nobody here needs in memory any more. */
  #forget(): void {
    for (const [key, { payload }] of this.#near) {
      const isDurable = this.#parts.entries.hasPayload(payload.index, payload.term);
      if (isDurable && (!this.#isLeader || payload.index <= this.#gate)) this.#drop(key);
    }
  }

  /** This replica leads now, from this commit index. */
  lead(voters: readonly number[]): void {
    this.#isLeader = true;
    // An election often follows a failure.
    this.#doubtTicksLeft = doubtTicks;
    this.#voters = voters;
    // This node may lack the payloads that passed an earlier gate, so it cannot send them.
    this.#gate = Math.max(this.#committed, this.#passed);
    this.#heldByOthers.clear();
    this.#queues.clear();
    this.#chooseMates();
  }

  setVoters(voters: readonly number[]): void {
    this.#voters = voters;
    if (this.#isLeader) this.#chooseMates();
  }

  follow(): void {
    this.#isLeader = false;
    this.#heldByOthers.clear();
    this.#queues.clear();
    this.#mates = [];
  }

  /** A follower told, in this leader's term, how far it has payloads. */
  heldBy(replica: number, index: number): void {
    if (!this.#isLeader || index <= (this.#heldByOthers.get(replica) ?? 0)) return;
    this.#heldByOthers.set(replica, index);
    this.#moveGate();
  }

  #moveGate(): void {
    const own = this.#parts.rules.heldIndex(this.#held, () => Math.max(this.#held, this.#promisedIndex()));
    const others = this.#voters.filter((voter) => voter !== this.#parts.self).map((voter) => this.#heldByOthers.get(voter) ?? 0);
    const gate = this.#parts.rules.gateIndex([own, ...others]);
    if (gate <= this.#gate) return;
    assertInEachMajority(gate, this.#held, others);
    this.#gate = gate;
    this.#isSpreading = false;
    this.#forget();
    this.#flush();
    this.#parts.wake();
  }

  /** Sends a message of this replica, or keeps it until its payloads may go with it. */
  send(message: Message): void {
    if (message.type !== "append") return this.#sendNow(message);
    const queue = this.#queues.get(message.to);
    if (queue === undefined || queue.length === 0) {
      if (this.#trySend(message)) return;
      this.#queues.set(message.to, [message]);
      return;
    }
    queue.push(message);
    if (queue.length > queueMax) queue.length = 0;
  }

  #sendNow(message: Message): void {
    let held = 0;
    if (message.type === "appendReply" && !message.rejected) held = this.#accepted(message.term, message.index);
    this.#parts.send(message.to, { type: "raft", group: this.#parts.group, message, gate: this.#gate, held });
  }

  /** This log matches the leader's up to `match`, durably. Returns how far it has payloads of that. */
  #accepted(term: number, match: number): number {
    const [told, { hardState, lastIndex }] = [this.#told, this.#parts.entries];
    assert(match <= lastIndex || hardState.term > term, "what a follower acknowledges is durable, unless a later leader has cut it");
    if (told.term !== term || hardState.term !== term) return 0;
    told.match = Math.max(told.match, match);
    this.#passed = Math.max(this.#passed, Math.min(told.gate, told.match));
    this.#count();
    told.reported = Math.min(this.#held, told.match);
    return told.reported;
  }

  /** Payloads came later than their entries: the leader hears of it. */
  #report(leader: number): void {
    const told = this.#told;
    const index = Math.min(this.#held, told.match);
    if (leader === 0 || index <= told.reported || this.#parts.entries.hardState.term !== told.term) return;
    told.reported = index;
    this.#parts.send(leader, { type: "held", group: this.#parts.group, replica: this.#parts.self, term: told.term, index });
  }

  #flush(): void {
    for (const queue of this.#queues.values()) {
      let sent = 0;
      for (const message of queue) {
        if (!this.#trySend(this.#isLeader && message.commit < this.#announced ? { ...message, commit: this.#announced } : message)) break;
        sent++;
      }
      if (sent > 0) queue.splice(0, sent);
    }
  }

  #awaitsCommit({ to, prevIndex, entries }: AppendMessage): boolean {
    if (prevIndex + entries.length <= Math.max(this.#announced, this.#overdueIndex)) return false;
    return this.#voters.includes(to) && !this.quorum.includes(to) && bytesUpTo(entries, Infinity) >= this.#options.lateBytes;
  }

  #trySend(message: AppendMessage): boolean {
    if (this.#isLeader && this.#awaitsCommit(message)) return false;
    const wanting = message.entries.filter((entry) => entry.index > this.#gate && hasPayload(entry));
    if (wanting.length > 0) {
      if (!(this.#isSpreading ? this.#voters : this.#mates).includes(message.to)) return false;
      const payloads: Payload[] = [];
      for (const entry of wanting) {
        const near = this.#near.get(keyOf(entry.index, entry.term));
        if (near === undefined) this.#load(entry.index, entry.term);
        else payloads.push(near.payload);
      }
      if (payloads.length < wanting.length) return false;
      this.#parts.send(message.to, { type: "payloads", group: this.#parts.group, payloads });
    }
    this.#sendNow(message);
    return true;
  }

  /** Brings a payload from the log to hand. */
  #load(index: number, term: number): void {
    const key = keyOf(index, term);
    if (this.#loading.has(key) || !this.#parts.entries.hasPayload(index, term)) return;
    this.#loading.add(key);
    this.#parts.read(index).then(
      (bytes) => {
        this.#loading.delete(key);
        // Behind the gate nobody needs it any more, and nothing would let it go.
        if (!this.#isLeader || index <= this.#gate || !this.#parts.entries.hasPayload(index, term) || this.#near.has(key)) return;
        this.#put({ index, term, bytes }, true);
        this.#flush();
        this.#parts.wake();
      },
      () => {
        this.#loading.delete(key); // Asked again at a later tick, or had from the other holder.
      },
    );
  }

  /** Payloads that another node lacks, as far as they are here. */
  async *find(wanted: readonly { readonly index: number; readonly term: number }[]): AsyncGenerator<Payload> {
    for (const { index, term } of wanted.slice(0, wantMax)) {
      if (!this.#parts.entries.hasPayload(index, term)) continue;
      // One that cannot be read here is asked of another holder.
      const bytes = await this.#parts.read(index).catch(() => null);
      if (bytes !== null && this.#parts.entries.hasPayload(index, term)) yield { index, term, bytes };
    }
  }

  /**
   * Time passed: looks for another mate when this one does not answer, and asks for what is missing here. `isIdle`: Raft has nothing that is not
   * durable, so what waits for an entry waits in vain.
   */
  tick(leader: number, isIdle: boolean): void {
    const { entries } = this.#parts;
    if (isIdle) this.#dropOutdated();
    if (this.#isLeader) {
      const isStuck = this.#gate < entries.lastIndex && this.#gate === this.#stuckAt;
      this.#stuckTicks = isStuck ? this.#stuckTicks + 1 : 0;
      this.#stuckAt = this.#gate;
      this.#watchMates();
      if (this.#stuckTicks >= this.#options.mateTicks) this.#blameMates();
      if (this.#matesAt !== this.#parts.ranks.changeCount) this.#chooseMates();
      this.#flush();
    } else this.#report(leader);
    const missing = this.#missing();
    if (missing.length === 0) return;
    const holders = this.#isLeader ? this.#voters.filter((voter) => voter !== this.#parts.self) : leader === 0 ? [] : [leader];
    for (const holder of holders) this.#parts.send(holder, { type: "want", group: this.#parts.group, entries: missing });
  }

  #missing(): readonly { readonly index: number; readonly term: number }[] {
    const { entries } = this.#parts;
    const missing: { index: number; term: number }[] = [];
    for (let index = Math.max(this.#held, this.#committed) + 1; index <= entries.lastIndex && missing.length < wantMax; index++) {
      const entry = entries.at(index);
      if (entry === null || !hasPayload(entry) || entries.hasPayload(index, entry.term)) continue;
      missing.push({ index, term: entry.term });
    }
    return missing;
  }

  get doubtsMates(): boolean {
    return this.#doubtTicksLeft > 0;
  }

  #watchMates(): void {
    const isLate = this.#mates.some((mate) => (this.#heldByOthers.get(mate) ?? 0) < this.#dueIndex);
    // One late tick is common under load, as after a garbage collection of either node.
    this.#doubtTicksLeft = isLate ? Math.min(doubtTicks, 2 * this.#doubtTicksLeft + 1) : Math.max(0, this.#doubtTicksLeft - 1);
    this.#overdueIndex = this.#dueIndex;
    this.#dueIndex = this.#parts.entries.lastIndex;
  }

  #blameMates(): void {
    const { ranks, peerOf } = this.#parts;
    this.#stuckTicks = 0;
    this.#isSpreading = true;
    for (const mate of this.#mates) if ((this.#heldByOthers.get(mate) ?? 0) <= this.#gate) ranks.noteLate(peerOf(mate));
  }

  #chooseMates(): void {
    const { self, ranks, peerOf } = this.#parts;
    const others = this.#voters.filter((voter) => voter !== self);
    const ring = [...others.filter((voter) => voter > self), ...others.filter((voter) => voter < self)];
    const best = ring.toSorted((one, other) => ranks.rankOf(peerOf(one)) - ranks.rankOf(peerOf(other)));
    this.#mates = best.slice(0, payloadCopies(others.length + 1) - 1);
    this.#matesAt = ranks.changeCount;
    this.#flush();
  }
}
