/**
 * Lets a server change inodes beside the mounts: it takes leases to write, as a mount does
 * (docs/internals/leases.md).
 *
 * Invariant: while the work runs, each mount has sent all its changes of these inodes, and has
 * named those that it has open. None can open or change them.
 */
import { CfsError, slotOfKey, waitAtMost } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, WantedLease } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Sharing } from "@cfs/session/server";
import type { Shards } from "../../shards/shards.ts";
import type { Called } from "../../shards/team.ts";

export interface ServerLeasesParts {
  readonly shards: Shards;
  readonly sharing: Sharing;
  readonly clock: Clock;
}

interface LeaseCalls {
  /** Returns those that are open. */
  takeServerLeases(holder: ClientId, inos: readonly InodeNumber[]): Promise<InodeNumber[]>;
  dropServerLeases(holder: ClientId): void;
}

/** Longer than a silent mount keeps its leases. */
const leaseWaitMs = 20_000;

export class ServerLeases {
  readonly #parts: ServerLeasesParts;
  readonly #callsOf: (node: number) => Called<LeaseCalls>;
  /** For each holder with leases or requests on this node: what ends its wait. */
  readonly #holders = new Map<ClientId, () => void>();
  #holderCount = 0;
  #isClosed = false;

  constructor(parts: ServerLeasesParts) {
    this.#parts = parts;
    this.#callsOf = parts.shards.offer<LeaseCalls>(
      { takeServerLeases: (holder, inos) => this.#take(holder, inos), dropServerLeases: (holder) => this.#drop(holder) },
      ["takeServerLeases"],
    );
    // Only now have all nodes settled what they proposed under the leases of the last roster.
    parts.shards.onRoster(() => {
      for (const holder of this.#holders.keys()) this.#drop(holder);
    });
  }

  /**
   * The leases are taken in the order that mounts keep, so nobody waits in a circle. They end with
   * the roster, so `work` gets its shards.
   */
  async during<Result>(
    inos: readonly InodeNumber[],
    work: (open: ReadonlySet<InodeNumber>, shards: Shards) => Promise<Result>,
  ): Promise<Result> {
    const { team, count, pinned } = this.#parts.shards;
    const holder = `${hex(team.epoch, 14)}${hex(team.self, 6)}${hex(++this.#holderCount, 12)}` as ClientId;
    const sorted = [...new Set(inos)].sort((one, other) => slotOfKey(one) - slotOfKey(other) || one - other);
    const nodes = new Set<number>();
    const open = new Set<InodeNumber>();
    try {
      for (const [slot, ofSlot] of Map.groupBy(sorted, slotOfKey)) {
        const node = team.ownerOf(shardOf(slot as InodeNumber, count));
        nodes.add(node);
        for (const ino of await this.#callsOf(node).takeServerLeases(holder, ofSlot)) open.add(ino);
      }
      return await work(open, pinned);
    } finally {
      if (!team.isOver) await Promise.all([...nodes].map((node) => this.#callsOf(node).dropServerLeases(holder)));
    }
  }

  /** The inodes are of one slot. */
  async #take(holder: ClientId, inos: readonly InodeNumber[]): Promise<InodeNumber[]> {
    const { sharing, clock } = this.#parts;
    const { team } = this.#parts.shards;
    const ended = Promise.withResolvers<unknown>();
    const wanted = inos.map((key, index): WantedLease => (index === 0 ? { key, mode: "write" } : { key, mode: "write", isUrgent: true }));
    this.#holders.set(holder, () => ended.resolve(null));
    const cancel = sharing.take(holder, wanted, ended.resolve);
    team.signal.addEventListener("abort", ended.resolve);
    if (!this.#isClosed) await waitAtMost(clock, leaseWaitMs, ended.promise);
    team.signal.removeEventListener("abort", ended.resolve);
    cancel();
    team.mustLast();
    const ino = inos.find((one) => sharing.leases.held(holder, one) !== "write");
    if (ino !== undefined)
      throw new CfsError("BUSY", "a mount does not give its lease back", { details: { ino, next: "see: cfs admin client list" } });
    return inos.filter((ino) => sharing.heirOf(ino, holder) !== null);
  }

  #drop(holder: ClientId): void {
    this.#holders.get(holder)?.();
    this.#holders.delete(holder);
    this.#parts.sharing.leases.drop(holder);
  }

  /** Nobody waits for a mount any more. Work that has its leases keeps them. */
  close(): void {
    this.#isClosed = true;
    for (const end of this.#holders.values()) end();
  }
}

function hex(value: number, digitCount: number): string {
  return value.toString(16).padStart(digitCount, "0");
}
