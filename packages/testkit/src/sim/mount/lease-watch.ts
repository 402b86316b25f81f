/**
 * Looks into the mounts whenever one gets a lease. So a wrong grant shows at once, also if no
 * program reads stale data because of it.
 *
 *   leases exclude      no two mounts can use leases that conflict; only an eviction does not wait
 *   nothing old counts  a mount takes no lease from a leader after it has claimed at a later one
 */
import { isSlotKey, slotOfKey } from "@cfs/core";
import type { ClientId, Lease } from "@cfs/core";
import type { Shards } from "@cfs/engine";
import type { Sharing } from "@cfs/session/server";
import type { RemoteListener } from "@cfs/vfs";

import { SafetyViolation } from "../violation.ts";
import type { Mounted, MountNode } from "./mount-node.ts";
import type { SimWires } from "./sim-connection.ts";

export class LeaseWatch {
  checkCount = 0;
  /** The sessions that the first shard has closed. */
  readonly ended: Set<ClientId> = new Set();
  readonly #wires: SimWires;
  readonly #nodes = new Set<MountNode>();
  readonly #observed = new WeakSet<Sharing>();
  /** By "NODE SHARD": the term of its last tenure. */
  readonly #servedTerms = new Map<string, number>();
  /** By "CLIENT SHARD": the highest term in which a leader has taken its claim. */
  readonly #claimedTerms = new Map<string, number>();
  /** Slots with a conflict that is harmless only until a pong renews the older lease. */
  readonly #dormant = new Set<number>();

  constructor(wires: SimWires) {
    this.#wires = wires;
  }

  /** A node is about to serve these shards. */
  observe({ tenures, team }: Shards, sharing: Sharing): void {
    for (const { number, term } of tenures.list) this.#servedTerms.set(`${team.self} ${number}`, term);
    if (this.#observed.has(sharing)) return;
    this.#observed.add(sharing);
    const claim = sharing.claim.bind(sharing);
    sharing.claim = (client, message, ...rest) => {
      for (const shard of message.scope?.shards ?? tenures.list.map(({ number }) => number)) {
        const key = `${client} ${shard}`;
        this.#claimedTerms.set(key, Math.max(this.#claimedTerms.get(key) ?? 0, tenures.at(shard)?.term ?? 0));
      }
      claim(client, message, ...rest);
    };
  }

  watch(mount: Mounted): void {
    const { session, node } = mount;
    const [listener, checkLeases] = [session.listener as RemoteListener, session.checkLeases.bind(session)];
    this.#nodes.add(node);
    session.listener = {
      ...listener,
      onLeases: (leases, isFresh) => {
        listener.onLeases(leases, isFresh);
        for (const slot of new Set(leases.map(({ key }) => slotOfKey(key)))) {
          this.#checkLeader(mount, slot % session.placement.shardCount);
          this.#checkSlot(slot);
        }
      },
    };
    session.checkLeases = () => {
      checkLeases();
      for (const slot of [...this.#dormant]) this.#checkSlot(slot);
    };
  }

  #checkLeader({ session, node }: Mounted, shard: number): void {
    const { sender, sim } = this.#wires;
    const [term, claimed] = [this.#servedTerms.get(`${sender} ${shard}`), this.#claimedTerms.get(`${session.clientId} ${shard}`)];
    if (term === undefined || claimed === undefined || term >= claimed) return;
    const text = `mount ${node.process.id} has claimed shard ${shard} in term ${claimed}, and takes a lease of term ${term}`;
    sim.fail(new SafetyViolation("nothing old counts", text));
  }

  #checkSlot(slot: number): void {
    this.checkCount++;
    this.#dormant.delete(slot);
    const holders = [...this.#nodes].flatMap(({ mounted, process: { id } }) =>
      mounted === null || this.ended.has(mounted.session.clientId) ? [] : { id, mounted, leases: mounted.vfs.leases.heldIn(slot) },
    );
    for (const [at, one] of holders.entries()) {
      for (const other of holders.slice(at + 1)) {
        const lease = one.leases.find((own) => other.leases.some((foreign) => conflict(own, foreign)));
        if (lease === undefined) continue;
        this.#dormant.add(slot);
        if (one.mounted.session.leaseLeftMs < 0 || other.mounted.session.leaseLeftMs < 0) continue;
        const text = `mount ${one.id} may ${lease.mode} ${lease.key}, and mount ${other.id} has ${JSON.stringify(other.leases)}`;
        this.#wires.sim.fail(new SafetyViolation("leases exclude", text));
      }
    }
  }
}

/** Both are in one slot. */
function conflict(one: Lease, other: Lease): boolean {
  return (one.mode === "write" || other.mode !== one.mode) && (one.key === other.key || isSlotKey(one.key) || isSlotKey(other.key));
}
