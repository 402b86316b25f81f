/** Joins the sessions of this node with those of the other nodes that serve. */
import { assert, CfsError, waitAtMost } from "@cfs/core";
import type { ClientId, Clock } from "@cfs/core";
import { ownerOf, shardOf } from "@cfs/namespace";
import type { Missing, RecordCopy, Usage } from "@cfs/namespace";
import { Deadlocks, leaseMs, OrphanReviews } from "@cfs/session/server";
import type {
  FenceWait,
  LockedFile,
  OtherServers,
  RelayedLocks,
  SessionServer,
  ShardLogs,
  Sharing,
  Summon,
  TakenLocks,
} from "@cfs/session/server";
import type { Called, Team } from "../shards/team.ts";
import type { Tenures } from "../shards/tenures.ts";
import { SpreadReservations } from "./spread-reservations.ts";

export interface SessionPeersParts {
  readonly tenures: Tenures;
  readonly front: { readonly team: Team; readonly isOpen: boolean; insist<Result>(work: (team: Team) => Promise<Result>): Promise<Result> };
  readonly usages: OtherServers["usages"];
  readonly logs: ShardLogs;
  readonly sessions: () => SessionServer;
  readonly sharing: Sharing;
  readonly addressOf: (node: number) => string | null;
  readonly clock: Clock;
}

interface SessionCalls {
  hasSession(clientId: ClientId, isJoining?: boolean): boolean;
  /** Despite its name, it only asks for a suspension. */
  endSession(clientId: ClientId, why: string): void;
  fenceSession(clientId: ClientId, why: string, isSuspended?: boolean): Promise<number>;
  suspendedSession(clientId: ClientId, takenLocks: TakenLocks): void;
  noteTaken(clientIds: readonly ClientId[], file: LockedFile): Promise<void>;
  forgetSession(clientId: ClientId): Promise<void>;
  summon(summons: readonly Summon[]): Promise<readonly ClientId[]>;
  generationOfMount(clientId: ClientId): number | null;
  relayLocks(locks: RelayedLocks): void;
}

const lookMs = 100;

function stopWith({ over }: Team, work: { stop(): void }): void {
  const stop = (): void => work.stop();
  over.then(stop, stop);
}

export class SessionPeers implements OtherServers {
  readonly #parts: SessionPeersParts;
  #callsOf: (node: number) => Called<SessionCalls> = () => {
    throw new CfsError("AGAIN", "this server does not serve yet");
  };
  #reservations: SpreadReservations | null = null;
  coordinator = "";
  map: OtherServers["map"] = { epoch: 0, others: [], servers: [] };
  readonly earlierMounts: OtherServers["earlierMounts"] = {
    admit: () => this.#parts.tenures.cluster.admitEarlierMount(),
    generationOf: (clientId) => this.#callsOf(this.#parts.front.team.coordinator).generationOfMount(clientId),
    relay: async (server, locks) => {
      const node = this.#parts.front.team.present[server];
      if (node === undefined) throw new CfsError("AGAIN", "the shards have other leaders now");
      const calls = this.#callsOf(node);
      // An earlier NFS gateway does not ask to spread its reservation before it gives locks up.
      await this.#reservations?.tell([node]);
      await calls.relayLocks(locks);
    },
  };

  constructor(parts: SessionPeersParts) {
    this.#parts = parts;
    parts.sharing.reservations.spread = () => this.#lead(async () => this.#reservations?.tell());
  }

  /** The coordinator has its Raft lease instead (confirmed-connection.ts). */
  get isLicensed(): boolean {
    return this.isCoordinator || this.#parts.tenures.licence.isValid;
  }

  get isMapOld(): boolean {
    return this.#parts.tenures.team.epoch !== this.map.epoch;
  }

  summon(summons: readonly Summon[]): Promise<readonly ClientId[]> {
    return this.#callsOf(this.#parts.front.team.coordinator).summon(summons);
  }

  get isCoordinator(): boolean {
    return this.#parts.logs.list[0] !== null;
  }

  follow(team: Team): void {
    const { sessions, sharing, logs, addressOf } = this.#parts;
    const { epoch, present, dark } = team;
    assert(epoch >= this.map.epoch, "the map of a node never goes back");
    this.#callsOf = team.offer<SessionCalls>({
      hasSession: (clientId, isJoining) => sessions().admits(clientId, isJoining === true),
      endSession: (clientId, why) => sessions().departures.giveUp(clientId, why),
      fenceSession: (clientId, why, isSuspended) => sessions().departures.fence(clientId, why, isSuspended === true),
      suspendedSession: (clientId, takenLocks) => sharing.suspend(clientId, takenLocks),
      noteTaken: (clientIds, file) => sessions().departures.suspensions.noteTaken(clientIds, file),
      forgetSession: (clientId) => sessions().departures.forget(clientId),
      generationOfMount: (clientId) => sessions().earlierMounts.generationOf(clientId),
      relayLocks: (locks) => sessions().earlierMounts.take(locks),
      summon: async (summons) => {
        const ended = await sessions().summons.deliver(summons);
        if (ended.length > 0) await this.#reservations?.tell();
        return ended;
      },
    });
    this.#share(team);
    const servers = logs.list.map((_, shard) => (team.isDark(shard) ? 0 : present.indexOf(team.ownerOf(shard))));
    this.map = { epoch, others: present.slice(1).map((node) => addressOf(node) ?? ""), servers, ...(!team.isWhole && { dark }) };
    this.coordinator = addressOf(team.coordinator) ?? "";
  }

  /** The work on locks and orphans that lasts as long as the roster. */
  #share(team: Team): void {
    const { sharing, front, clock } = this.#parts;
    const reviews = new OrphanReviews({
      ...this.#parts,
      summon: (summons) => this.summon(summons),
      isOver: () => team.isOver || !front.isOpen,
    });
    stopWith(team, reviews);
    this.#reservations = new SpreadReservations(this.#parts, team);
    const deadlocks: Deadlocks = new Deadlocks({ team, callsOf: (node) => callsOf(node), waits: sharing.lockWaits, clock });
    const callsOf = team.offer(deadlocks.calls);
    deadlocks.start();
    stopWith(team, deadlocks);
  }

  /** The call frees the locks of a session on the other nodes, so the reservations go first. */
  #free(call: (calls: Called<SessionCalls>) => Promise<unknown>): Promise<unknown> {
    // This node has freed them already, and needs its copy if it loses the first shard.
    this.#parts.sharing.reservations.binding();
    const freeAt = async (node: number): Promise<unknown> => {
      const calls = this.#callsOf(node);
      await this.#reservations?.tell([node]);
      return call(calls);
    };
    return this.#lead(({ others }) => Promise.all(others.map(freeAt)));
  }

  /** A coordinator that has lost its shard can fail in any way before this node hears of that. */
  #ask<Result>(call: (calls: Called<SessionCalls>) => Promise<Result>): Promise<Result> {
    return this.#parts.front.insist((team) =>
      call(this.#callsOf(team.coordinator)).catch(async (reason: unknown) => {
        await team.over;
        throw reason;
      }),
    );
  }

  /** Repeats the work under each roster until it is complete, while this node coordinates. */
  #lead<Result>(work: (team: Team) => Promise<Result>): Promise<Result> {
    const { front, logs } = this.#parts;
    const [first] = logs.list;
    return front.insist(async (team) => {
      if (first === null || logs.list[0] !== first) throw new CfsError("AGAIN", "this server does not coordinate any more");
      return work(team);
    });
  }

  hasSession(clientId: ClientId, isJoining: boolean): Promise<boolean> {
    return this.#ask((calls) => calls.hasSession(clientId, isJoining));
  }

  suspendSession(clientId: ClientId, why: string): Promise<unknown> {
    return this.#callsOf(this.#parts.front.team.coordinator).endSession(clientId, why);
  }

  noteTaken(clientIds: readonly ClientId[], file: LockedFile): Promise<unknown> {
    return this.#ask((calls) => calls.noteTaken(clientIds, file));
  }

  /**
   * Invariant: under one roster, each node is fenced or has lost its licence. With "leases", the
   * last pong of each has ended too, so the mount uses no lease any more.
   */
  fence(clientId: ClientId, why: string, isSuspended: boolean, wait: FenceWait): Promise<unknown> {
    const { tenures, clock } = this.#parts;
    const { cluster } = tenures;
    /** A node that was fenced once admits the client no more. */
    const leasedUntilMs = new Map<number, number>();
    const fenceAt = async (node: number): Promise<void> => {
      const leftMs = await this.#callsOf(node).fenceSession(clientId, why, isSuspended);
      if (!leasedUntilMs.has(node)) leasedUntilMs.set(node, wait === "leases" ? clock.monotonicMs() + leftMs : 0);
    };
    return this.#lead(async (team) => {
      assert(team.isCoordinator, "only the coordinator fences a session everywhere");
      await Promise.all(team.present.map(fenceAt));
      if (wait === "nothing") return;
      const absentMs = (): number => cluster.licensedUntilMs([...leasedUntilMs.keys()]) + (wait === "leases" ? leaseMs : 0);
      while (!team.isOver && clock.monotonicMs() < Math.max(absentMs(), ...leasedUntilMs.values()))
        await waitAtMost(clock, lookMs, team.over);
      team.mustLast();
    });
  }

  suspended(clientId: ClientId, takenLocks: TakenLocks): Promise<unknown> {
    return this.#free((calls) => calls.suspendedSession(clientId, takenLocks));
  }

  forget(clientId: ClientId): Promise<unknown> {
    return this.#free((calls) => calls.forgetSession(clientId));
  }

  async read(wanted: Missing): Promise<RecordCopy> {
    const { tenures, logs } = this.#parts;
    return tenures.access(shardOf(ownerOf(wanted), logs.list.length)).read(wanted);
  }

  usages(): Promise<readonly Usage[]> {
    return this.#lead(() => this.#parts.usages());
  }
}
