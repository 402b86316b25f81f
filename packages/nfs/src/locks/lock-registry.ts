/**
 * The locks of all NFS clients. The tree of a share decides conflicts. The registry knows who has
 * what, so that it can release the locks of a client, and can refuse the reads and writes of a
 * client that has lost one.
 */
import { lockEndMax, overlaps, posixLockEndMax, Serial, withRange } from "@cfs/core";
import type { LockedRange, Logger } from "@cfs/core";
import type { Peer } from "../rpc/dispatcher.ts";
import type { ByteLock, FileId, OwnerLocks } from "../shares/file-tree.ts";
import type { Share } from "../shares/share.ts";
import type { Located } from "../shares/share-table.ts";
import { refusal } from "../status.ts";
import { allFiles, encodeFileRecord } from "./file-record-format.ts";
import type { Grace, LockedFiles } from "./grace.ts";
import type { HeldUntil } from "./held-until.ts";
import { fileKey, lostLockOf, LostLocks } from "./lost-locks.ts";
import { isNlmClientAt, nlmClientOf } from "./status-monitor.ts";

export interface LockOwner extends Located {
  readonly client: string;
  /** A process of the client. */
  readonly name: string;
}

/** A lock that is in the way. It has no owner here if no client of this gateway holds it. */
export interface Conflict extends LockedRange {
  readonly owner?: LockOwner;
}

interface Holder {
  readonly owner: LockOwner;
  readonly locks: OwnerLocks;
  ranges: LockedRange[];
}

export const wholeFile: ByteLock = { type: "read", begin: 0n, end: lockEndMax };
const rangesMax = 4096;
/** Each costs a write. After so many, a machine is recorded for all files until the next update. */
const newFilesMax = 16;
/** An update names the files of so many holders, because each write has the whole list. */
const namedFilesMax = 4096;

/** A length of 0 reaches to the end, and so does one that passes it. */
export function lockOf(isWrite: boolean, begin: bigint, length: bigint): ByteLock {
  const end = length === 0n || begin + length > lockEndMax ? lockEndMax : begin + length - 1n;
  return { type: isWrite ? "write" : "read", begin, end };
}

function excludes(one: ByteLock, other: ByteLock): boolean {
  return overlaps(one, other) && (one.type === "write" || other.type === "write");
}

export function covers(held: ByteLock, { type, begin, end }: ByteLock): boolean {
  return held.type === type && held.begin <= begin && end <= held.end;
}

export function keyOf({ share, id, client, name }: LockOwner): string {
  return JSON.stringify([share.tag, id, client, name]);
}

function heldRecord(owner: LockOwner, file = fileKey(owner)): string {
  return encodeFileRecord({ file, client: owner.client });
}

export class LockRegistry implements LockedFiles {
  readonly grace: Grace;
  readonly lost: LostLocks;
  onReleased: (file: Located) => void = () => undefined;
  /** These stay recorded without a lock. */
  clientsWithOpenFiles: () => readonly string[] = () => [];
  readonly #logger: Logger;
  readonly #holdersMax: number;
  readonly #held: HeldUntil | null;
  readonly #holders = new Map<string, Holder>();
  /** The same holders, by the id of their file. */
  readonly #byFile = new Map<string, Set<Holder>>();
  readonly #queues = new Map<Share, Serial>();
  /** By client, since the last update of the records. */
  readonly #newFileCounts = new Map<string, number>();
  #isRenewing = false;
  #isClosing = false;
  #isClosed = false;

  constructor(grace: Grace, logger: Logger, holdersMax: number, held: HeldUntil | null = null) {
    this.grace = grace;
    this.lost = new LostLocks(grace.files, grace.usualSeconds);
    this.#logger = logger;
    this.#holdersMax = holdersMax;
    this.#held = held;
  }

  get fileIds(): FileId[] {
    return [...this.#byFile.keys()];
  }

  get isChangingHands(): boolean {
    return this.#isClosing || this.grace.secondsLeft > 0;
  }

  /** Those that have a lock, or may trust one. */
  get clients(): Set<string> {
    return new Set([...this.counts().keys(), ...this.lost.records.map(({ client }) => client)]);
  }

  /** How many ranges each client has locked. */
  counts(): Map<string, number> {
    const counts = new Map<string, number>();
    for (const { owner, ranges } of this.#holders.values()) counts.set(owner.client, (counts.get(owner.client) ?? 0) + ranges.length);
    return counts;
  }

  rangesOf(owner: LockOwner): readonly LockedRange[] {
    return this.#holders.get(keyOf(owner))?.ranges ?? [];
  }

  /** The owners that still trust a lock on the file which the gateway has lost. */
  lostOn({ share, id }: Located): LockOwner[] {
    const lost: LockOwner[] = [];
    for (const { owner, locks } of this.#byFile.get(id) ?? []) if (locks.isLost === true && owner.share === share) lost.push(owner);
    return lost;
  }

  isLost(owner: LockOwner): boolean {
    return this.lostOn(owner).some(({ client, name }) => client === owner.client && name === owner.name);
  }

  /** A call of NFSv3 does not name its process, so a lost lock keeps its whole machine out. */
  mustHaveNlmLocks(file: Located, peer: Peer): void {
    const state = this.lostOn(file).some(({ client }) => isNlmClientAt(client, peer)) ? "lost" : this.lost.stateOf(file, peer);
    if (state === null) return;
    if (state === "awaited") throw refusal("DELAY");
    const [message, cure] =
      state === "lost"
        ? ["a client gets errors for a file on which it has lost a lock", "end the program that had the lock"]
        : ["a client gets errors for a file that it had locked before the restart", "let the gateway reach its rpc.statd"];
    const next = `${cure}; or, if no such program runs any more: cfs gateway nfs disconnect ${peer.address}`;
    this.#logger.error(message, { client: peer.address, share: file.share.options.name, next });
    throw refusal("IO");
  }

  /** Whether a client may still reclaim a lock: on that file, or on any. */
  #awaitsReclaim(file?: Located): boolean {
    if (this.grace.secondsLeft === 0) return false;
    return this.lost.awaits(file) || [...this.grace.awaited].some((client) => nlmClientOf(client) === null);
  }

  /** The ctime of a change would look to the next reclaim like the work of a stranger. */
  mustAllowChange(file: Located): void {
    if (this.#byFile.has(file.id) && this.#held?.covers(file.share) === true && this.#awaitsReclaim(file)) throw refusal("DELAY");
  }

  /** Notes that the gateway still has its locks. It ends only when their storage answers. */
  async renew(): Promise<void> {
    if (this.#isRenewing || this.#holders.size === 0) return;
    this.#isRenewing = true;
    try {
      const renew = this.#held?.renewal();
      const byShare = new Map<Share, Holder>();
      for (const holder of this.#holders.values())
        if (holder.ranges.length > 0 && this.#held?.covers(holder.owner.share) === true) byShare.set(holder.owner.share, holder);
      await Promise.all([...byShare.values()].map(({ owner }) => this.#ask(owner)));
      if (this.#isClosing) return;
      if (this.#losers.length > 0) await this.updateRecords();
      if (byShare.size > 0 && !this.#awaitsReclaim()) renew?.();
    } finally {
      this.#isRenewing = false;
    }
  }

  /** In the queue, so that the holder is not closed meanwhile. */
  #ask(owner: LockOwner): Promise<unknown> {
    return this.#queueOf(owner).run(async () => {
      const holder = this.#holders.get(keyOf(owner));
      const range = holder?.ranges[0];
      return range && holder.locks.conflict(range);
    });
  }

  /** The clients that have lost a lock, and may not know it yet. */
  get #losers(): string[] {
    return [...this.#holders.values()].flatMap(({ owner, locks }) => (locks.isLost === true ? [owner.client] : []));
  }

  /** Returns the lock that is in the way, or null if the owner has got its lock. */
  async lock(owner: LockOwner, lock: ByteLock, isReclaim: boolean, pid = 0): Promise<Conflict | null> {
    if (isReclaim && !this.grace.admitReclaim(owner.client)) throw refusal("NO_GRACE");
    if (!isReclaim && this.grace.secondsLeft > 0) throw refusal("GRACE");
    return this.#with(owner, async (holder) => {
      if (holder.ranges.length >= rangesMax) throw this.#tooMany(owner, `${rangesMax} ranges of one process in one file`);
      await this.#remember(owner);
      await this.grace.keeper?.keep(this, owner.id);
      const beyond = this.#conflictBeyondPosix(holder, lock);
      if (beyond !== null) return beyond;
      const renew = this.#held?.covers(owner.share) === true ? this.#held.renewal() : undefined;
      if (!(await holder.locks.set(lock))) return (await this.#conflict(holder, lock)) ?? { ...lock, pid: 0 };
      const isRepeated = holder.ranges.some((held) => covers(held, lock));
      holder.ranges = withRange(holder.ranges, lock, { ...lock, pid });
      if (isReclaim && !isRepeated) return this.#checkReclaimed(holder, lock);
      // A short lock can begin and end between two calls of `renew`.
      if (!isReclaim && this.#holders.size === 1 && holder.locks.isLost !== true) renew?.();
      return null;
    });
  }

  async #checkReclaimed(holder: Holder, lock: ByteLock): Promise<Conflict | null> {
    const { owner, locks } = holder;
    if ((await this.#held?.hasChangedSince(owner).catch(() => true)) !== true) return null;
    this.#logger.error("a client cannot reclaim a lock, because the file has changed while the gateway was away", {
      share: owner.share.options.name,
      next: "start the program that had the lock again; in a cluster, --service keeps others from locked files",
    });
    holder.ranges = withRange(holder.ranges, lock, null);
    await locks.clear(lock);
    return { ...lock, pid: 0 };
  }

  async #remember(owner: LockOwner): Promise<void> {
    const { client } = owner;
    if (nlmClientOf(client) === null) return this.grace.remember(client);
    this.lost.noteCall(client);
    let record = this.#recordOf(owner);
    if (!this.grace.has(record)) {
      const count = (this.#newFileCounts.get(client) ?? 0) + 1;
      this.#newFileCounts.set(client, count);
      if (count <= newFilesMax) record = heldRecord(owner);
    }
    await this.#rememberAll([record, ...this.#ifMayReclaim(client)]);
  }

  #recordOf(owner: LockOwner): string {
    const named = heldRecord(owner);
    return this.grace.has(named) ? named : heldRecord(owner, allFiles);
  }

  /** A machine that has missed a grace period would also reclaim its locks from before that. */
  #ifMayReclaim(client: string): string[] {
    return this.lost.isUnheard(client) ? [] : [client];
  }

  async #rememberAll(keys: readonly string[]): Promise<void> {
    await Promise.all(keys.map((key) => this.grace.remember(key)));
  }

  async test(owner: LockOwner, lock: ByteLock): Promise<Conflict | null> {
    if (this.grace.secondsLeft > 0) throw refusal("GRACE");
    return this.#with(owner, (holder) => this.#conflict(holder, lock));
  }

  async #conflict(holder: Holder, lock: ByteLock): Promise<Conflict | null> {
    const found = await holder.locks.conflict(lock);
    if (found === null) return this.#conflictBeyondPosix(holder, lock);
    for (const other of this.#byFile.get(holder.owner.id) ?? []) {
      if (other === holder || other.locks.isLost === true) continue;
      const held = other.ranges.find((range) => overlaps(range, found) && excludes(range, lock));
      if (held !== undefined) return { ...found, pid: held.pid, owner: other.owner };
    }
    return { ...found, pid: 0 };
  }

  /** The kernel has no locks from byte 2^63 on, so a directory cannot decide those. */
  #conflictBeyondPosix(holder: Holder, lock: ByteLock): Conflict | null {
    if (lock.end <= posixLockEndMax) return null;
    for (const other of this.#byFile.get(holder.owner.id) ?? []) {
      if (other === holder || other.owner.share.tree !== holder.owner.share.tree || other.locks.isLost === true) continue;
      const found = other.ranges.find((one) => one.end > posixLockEndMax && excludes(one, lock));
      if (found !== undefined) return { ...found, owner: other.owner };
    }
    return null;
  }

  unlock(owner: LockOwner, lock: ByteLock): Promise<void> {
    return this.#queueOf(owner).run(async () => {
      const holder = this.#holders.get(keyOf(owner));
      if (holder === undefined) return;
      const ranges = withRange(holder.ranges, lock, null);
      if (ranges.length > 2 * rangesMax) throw refusal("NOSPC");
      if (ranges.length > 0) await holder.locks.clear(lock);
      holder.ranges = ranges;
      await this.#closeIfEmpty(holder);
      this.onReleased(owner);
    });
  }

  /** Releases all locks of the client. It cannot reclaim them after a restart. */
  async drop(client: string): Promise<void> {
    const owners = [...this.#holders.values()].map(({ owner }) => owner).filter((owner) => owner.client === client);
    await Promise.all([this.grace.keepOnly((other) => other !== client), ...owners.map((owner) => this.unlock(owner, wholeFile))]);
  }

  /** As `drop`, for an NFSv3 machine whose programs may still run. It forgets earlier losses. */
  async takeAway(client: string): Promise<void> {
    this.lost.forget(client);
    for (const { owner, ranges } of this.#holders.values())
      if (owner.client === client) for (const range of ranges) this.lost.add(lostLockOf(owner, range));
    await this.drop(client);
    await this.updateRecords();
  }

  /** Records what NFSv3 machines hold and have lost, and removes the records that nobody needs. */
  async updateRecords(): Promise<void> {
    const holders = (): Holder[] => [...this.#holders.values()].filter(({ owner }) => nlmClientOf(owner.client) !== null);
    const unheld = (): string[] => {
      const lost = holders().flatMap(({ owner, locks, ranges }) =>
        locks.isLost === true ? ranges.map((one) => lostLockOf(owner, one)) : [],
      );
      return [...this.lost.records, ...lost].map(encodeFileRecord);
    };
    const owners = holders().map(({ owner }) => owner);
    const clients = [...new Set(owners.map(({ client }) => client))].flatMap((client) => this.#ifMayReclaim(client));
    const named = owners.slice(0, namedFilesMax).map((owner) => heldRecord(owner));
    await this.#rememberAll([...unheld(), ...clients, ...named]);
    if (this.#isClosed) return;
    this.#newFileCounts.clear();
    const held = holders().map(({ owner }) => this.#recordOf(owner));
    const kept = new Set([...this.counts().keys(), ...this.clientsWithOpenFiles(), ...held, ...unheld()]);
    // An NFSv4 client would reclaim the lost lock too (RFC 8881, section 8.4.3).
    for (const client of this.#losers) if (nlmClientOf(client) === null) kept.delete(client);
    await this.grace.keepOnly((key) => kept.has(key));
  }

  /** A client of NFSv4 can only report this as a full disk. */
  #tooMany({ share }: LockOwner, limit: string): Error {
    this.#logger.warn("the gateway refuses a lock, because clients hold too many", { share: share.options.name, limit });
    return refusal("NOSPC");
  }

  #queueOf({ share }: LockOwner): Serial {
    if (!this.#queues.has(share)) this.#queues.set(share, new Serial());
    return this.#queues.get(share) as Serial;
  }

  #with<T>(owner: LockOwner, work: (holder: Holder) => Promise<T>): Promise<T> {
    return this.#queueOf(owner).run(async () => {
      let holder = this.#holders.get(keyOf(owner));
      if (holder === undefined) {
        if (this.#holders.size >= this.#holdersMax)
          throw this.#tooMany(owner, `${this.#holdersMax} pairs of a process and a file; ulimit -Hn can raise it up to 65,536`);
        holder = { owner, locks: await owner.share.tree.openLocks(owner.id, owner.share.options.isReadOnly), ranges: [] };
        this.#byFile.set(owner.id, (this.#byFile.get(owner.id) ?? new Set<Holder>()).add(holder));
        this.#holders.set(keyOf(owner), holder);
      }
      try {
        return await work(holder);
      } finally {
        await this.#closeIfEmpty(holder);
      }
    });
  }

  async #closeIfEmpty(holder: Holder): Promise<void> {
    if (holder.ranges.length > 0 || !this.#holders.delete(keyOf(holder.owner))) return;
    const onFile = this.#byFile.get(holder.owner.id);
    if (onFile?.delete(holder) === true && onFile.size === 0) this.#byFile.delete(holder.owner.id);
    await holder.locks.close();
  }

  /** The records of clients with locks or open files stay, so that they can reclaim them. */
  async close(): Promise<void> {
    if (this.#isClosing) return;
    this.#isClosing = true;
    await this.grace.keeper?.keep(this);
    await this.updateRecords();
    this.#isClosed = true;
    await this.#held?.end();
    const holders = [...this.#holders.values()];
    this.#holders.clear();
    this.#byFile.clear();
    await Promise.all(holders.map(async ({ locks }) => locks.close()));
  }
}
