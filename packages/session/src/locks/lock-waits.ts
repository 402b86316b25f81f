/** The lock requests that wait, with the time at which each began. Pure. */
import type { CfsError, ClientId } from "@cfs/core";
import type { Delegations } from "./delegations.ts";
import { keyOf } from "./lock-table.ts";
import type { LockRequest, LockTable } from "./lock-table.ts";

/** A request for a lease or a lock that waits. */
export interface SharingWait {
  readonly waiter: ClientId;
  /** Empty while it only waits behind other requests. */
  readonly holders: readonly ClientId[];
  readonly kind: "lease" | "lock";
  readonly mode: "read" | "write";
  /** An inode, or a slot. */
  readonly key: number;
  readonly waitedMs: number;
}

/** One owner waits for a range lock of another one. Plain data. */
export interface WaitEdge {
  /** Stays the same on its node while the wait and the locks of the holder do. */
  readonly id: string;
  readonly wait: number;
  readonly waiter: string;
  readonly holder: string;
  readonly waitedMs: number;
}

interface Wait {
  readonly request: LockRequest;
  readonly sinceMs: number;
  readonly refuse: ((error: CfsError) => void) | undefined;
}

/** Of one node. A deadlock stays, so its waits become the oldest. */
const edgesMax = 4_096;

export class LockWaits {
  readonly #locks: LockTable;
  readonly #delegations: Pick<Delegations, "holderOf">;
  readonly #hears: (session: ClientId, ino: number) => boolean;
  readonly #waits: Map<number, Wait> = new Map();
  #lastNumber = 0;
  onRangeWait: () => void = () => undefined;

  constructor(locks: LockTable, delegations: Pick<Delegations, "holderOf">, hears: (session: ClientId, ino: number) => boolean) {
    this.#locks = locks;
    this.#delegations = delegations;
    this.#hears = hears;
  }

  /** The result ends the wait. */
  begin(request: LockRequest, nowMs: number, refuse?: Wait["refuse"]): () => void {
    const number = ++this.#lastNumber;
    this.#waits.set(number, { request, sinceMs: nowMs, refuse });
    if (request.kind === "range") this.onRangeWait();
    return () => void this.#waits.delete(number);
  }

  refuse(wait: number, error: CfsError): void {
    this.#waits.get(wait)?.refuse?.(error);
  }

  get hasRangeWait(): boolean {
    return [...this.#waits.values()].some(({ request }) => request.kind === "range");
  }

  /** Leaves out locks that may be gone: those under a delegation, and those before a claim. */
  edges(nowMs: number, waitedMsMin: number): WaitEdge[] {
    const edges: WaitEdge[] = [];
    for (const [wait, { request, sinceMs }] of this.#waits) {
      const waitedMs = Math.round(nowMs - sinceMs);
      if (waitedMs < waitedMsMin || edges.length >= edgesMax) break;
      if (request.kind !== "range" || this.#delegations.holderOf(request) !== null) continue;
      for (const { owner, stamp } of this.#locks.ownersAgainst(request))
        if (this.#hears(owner.session, request.ino))
          edges.push({ id: `${wait} ${stamp}`, wait, waiter: keyOf(request.owner), holder: keyOf(owner), waitedMs });
    }
    return edges.slice(0, edgesMax);
  }

  /** The oldest first. */
  list(nowMs: number, countMax: number): SharingWait[] {
    const oldest = [...this.#waits.values()].slice(0, countMax);
    return oldest.map(({ request, sinceMs }) => {
      const waiter = request.owner.session;
      const delegate = this.#delegations.holderOf(request);
      const holders = delegate === null || delegate === waiter ? this.#locks.holdersAgainst(request) : [delegate];
      return { waiter, holders, kind: "lock", mode: request.type, key: request.ino, waitedMs: nowMs - sinceMs };
    });
  }
}
