/**
 * The locks that NFSv3 machines may trust, and that the gateway does not hold for them.
 *
 * NLM cannot tell a program that it has lost a lock, so the machine loses its access to the file.
 * Invariant: after a restart, a machine cannot use a file that it had locked until it has heard of
 * the restart and has had the time to reclaim. After the loss of a lock it cannot until it unlocks.
 */
import { overlaps } from "@cfs/core";
import type { Peer } from "../rpc/dispatcher.ts";
import type { ByteLock } from "../shares/file-tree.ts";
import type { Located } from "../shares/share-table.ts";
import { allFiles } from "./file-record-format.ts";
import type { FileRecord, LostLock } from "./file-record-format.ts";
import type { LockOwner } from "./lock-registry.ts";
import { isNlmClientAt, nlmClientOf } from "./status-monitor.ts";

/** A machine that had locks before the restart, and may still reclaim some. */
interface Machine {
  readonly files: Set<string>;
  hasHeard: boolean;
  /** Of the wait for its reclaims. Before it has heard, the wait begins with its first call. */
  secondsLeft: number | null;
  runningReclaims: number;
}

/** NLM does not say which reclaim is the last. A machine sends them without a pause. */
const quietSeconds = 3;
/** For each address. With more, the machine loses its access to all files. */
const lostMax = 1024;

function addressOf(client: string): string {
  return nlmClientOf(client)?.address ?? "";
}

export function fileKey({ share, id }: Located): string {
  return Buffer.from(share.tag + id, "latin1").toString("hex");
}

export function lostLockOf(owner: LockOwner, { begin, end }: ByteLock): LostLock {
  return { file: fileKey(owner), client: owner.client, name: owner.name, begin, end };
}

export class LostLocks {
  /** By client. */
  readonly #machines = new Map<string, Machine>();
  /** By address. */
  readonly #lost = new Map<string, readonly LostLock[]>();
  readonly #callers = new Set<string>();
  readonly #waitSeconds: number;

  constructor(records: readonly FileRecord[], waitSeconds: number) {
    this.#waitSeconds = waitSeconds;
    for (const record of records) {
      if ("name" in record) this.add(record);
      else {
        const machine = this.#machines.get(record.client) ?? { files: new Set(), hasHeard: false, secondsLeft: null, runningReclaims: 0 };
        machine.files.add(record.file);
        this.#machines.set(record.client, machine);
      }
    }
  }

  /** A client does not reclaim a lock again that it has failed to reclaim, so losses are kept. */
  get records(): FileRecord[] {
    const held = [...this.#machines].flatMap(([client, { files }]) => [...files].map((file) => ({ file, client })));
    return [...held, ...[...this.#lost.values()].flat()];
  }

  /**
   * "awaited": a reclaim may still come. "unheard": the wait is over, and no notice has arrived.
   */
  stateOf(located: Located, peer: Peer): "lost" | "unheard" | "awaited" | null {
    if (this.#machines.size === 0 && this.#lost.size === 0) return null;
    const key = fileKey(located);
    if (this.#lost.get(peer.address)?.some(({ file }) => file === key || file === allFiles) === true) return "lost";
    for (const [client, machine] of this.#machines) {
      if (!isNlmClientAt(client, peer) || !(machine.files.has(key) || machine.files.has(allFiles))) continue;
      this.noteCall(client);
      return !machine.hasHeard && machine.secondsLeft === 0 ? "unheard" : "awaited";
    }
    return null;
  }

  /** Whether a machine may still reclaim a lock: on that file, or on any. */
  awaits(located?: Located): boolean {
    return [...this.#machines.values()].some(({ files }) => located === undefined || files.has(fileKey(located)) || files.has(allFiles));
  }

  isUnheard(client: string): boolean {
    return this.#machines.get(client)?.hasHeard === false;
  }

  /** The machine is alive, so it is worth a notice. One that is gone for good causes no work. */
  noteCall(client: string): void {
    const machine = this.#machines.get(client);
    if (machine?.hasHeard !== false) return;
    machine.secondsLeft ??= this.#waitSeconds;
    this.#callers.add(client);
  }

  takeCallers(): string[] {
    const callers = [...this.#callers];
    this.#callers.clear();
    return callers;
  }

  heard(client: string): void {
    const machine = this.#machines.get(client);
    if (machine?.hasHeard === false) Object.assign(machine, { hasHeard: true, secondsLeft: this.#waitSeconds });
  }

  /** The machine stays awaited during the work, and shortly after it. */
  async whileReclaiming<T>(client: string, work: () => Promise<T>): Promise<T> {
    const machine = this.#machines.get(client);
    if (machine === undefined) return work();
    Object.assign(machine, { hasHeard: true, secondsLeft: quietSeconds });
    machine.runningReclaims++;
    return work().finally(() => machine.runningReclaims--);
  }

  /** Whether the process has lost a lock on that file. */
  has(owner: LockOwner): boolean {
    return this.#of(owner.client).some(isOf(owner));
  }

  add(lock: LostLock): void {
    this.#set(lock.client, [...this.#of(lock.client), lock]);
  }

  /** False if the process had lost nothing there. */
  unlock(owner: LockOwner, { begin, end }: ByteLock): boolean {
    const [before, isOwn] = [this.#of(owner.client), isOf(owner)];
    const isHit = (lock: LostLock): boolean => isOwn(lock) && overlaps(lock, { begin, end });
    if (!before.some(isHit)) return false;
    const rests = (lock: LostLock): LostLock[] => [
      { ...lock, end: begin - 1n },
      { ...lock, begin: end + 1n },
    ];
    const after = before.flatMap((lock) => (isHit(lock) ? rests(lock).filter((rest) => rest.begin <= rest.end) : lock));
    this.#set(owner.client, after);
    return true;
  }

  /** No program of the machine trusts a lock any more. */
  forget(client: string): void {
    this.#machines.delete(client);
    const others = this.#of(client).filter((lock) => lock.client !== client);
    this.#set(client, others);
  }

  /** Once a second. A machine that has heard and stays silent has no further locks. */
  tick(): void {
    for (const [client, machine] of this.#machines) {
      if (machine.secondsLeft === null || machine.secondsLeft === 0 || machine.runningReclaims > 0) continue;
      if (--machine.secondsLeft === 0 && machine.hasHeard) this.#machines.delete(client);
    }
  }

  #of(client: string): readonly LostLock[] {
    return this.#lost.get(addressOf(client)) ?? [];
  }

  #set(client: string, locks: readonly LostLock[]): void {
    const all =
      locks.length > lostMax ? { file: allFiles, client, name: "0", begin: 0n, end: 0n } : locks.find(({ file }) => file === allFiles);
    if (locks.length === 0) this.#lost.delete(addressOf(client));
    else this.#lost.set(addressOf(client), all === undefined ? locks : [all]);
  }
}

function isOf(owner: LockOwner): (lock: LostLock) => boolean {
  const key = fileKey(owner);
  return ({ file, client, name }) => file === key && client === owner.client && name === owner.name;
}
