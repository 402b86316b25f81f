/**
 * The replicas of all shards on this node: one Raft group each, over the log and the store that
 * they share. Every node has them, whether it serves or not.
 * A node takes over the shards that the roster of an epoch gives to it (`lead`), and other leaders
 * give way to it.
 */
import { CfsError, stretchOf, waitAtMost } from "@cfs/core";
import type { Clock, Logger, Patience, Random } from "@cfs/core";
import { rulesWithCatchUp } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { changedBytesMax, ChangedKeys, MultiRaft, NamespaceMachine } from "@cfs/replication";
import type { DriverRules, GroupId, GroupLog, LogPosition, MultiRaftListener, MultiRaftParts, Peers, SoftState } from "@cfs/replication";
import type { KvStateOptions, Outcome, SnapshotKv, Superblock } from "@cfs/namespace";
import { beginSuccession, leaseTicks } from "./succession.ts";
import { TakeOver } from "./take-over.ts";
import { epochsPerTerm } from "./team.ts";
import type { Team } from "./team.ts";
import { RecordReads } from "./workers/record-reads.ts";

export interface ReplicasParts extends Pick<Clock, "patience"> {
  readonly log: GroupLog;
  readonly kv: SnapshotKv;
  /** The machine's own, which goes on while this process stands still: for leases of leaders. */
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The other nodes. Default: there are none. */
  readonly peers?: Peers;
  /** Runs a turn of the driver soon, once. Default: setImmediate. */
  readonly schedule?: (run: () => void) => void;
  /** Default: standardRules. Tests plant bugs here. */
  readonly rules?: DriverRules;
  readonly makeRaft?: MultiRaftParts<Outcome>["makeRaft"] | undefined;
  /** The simulator watches each state from its beginning. */
  readonly onMachine?: (group: GroupId, machine: NamespaceMachine) => void;
}

export interface ReplicasOptions {
  /** As `shardCountOf` says. */
  readonly shardCount: number;
  /**
   * Number of this node, and of its replica in each group. Default: 1, which makes a new file
   * system.
   */
  readonly self?: number;
  /** Of each shard, or for all together. */
  readonly caches: Partial<KvStateOptions>;
  /**
   * Entries of all shards in memory, bytes, above which states are made durable and the log before
   * them may go.
   */
  readonly compactBytes: number;
}

/** The group that elects the coordinator, and has the tables of nodes and drives. */
export const firstGroup: GroupId = 1;
/** Enough to spread a file system over hundreds of nodes. */
const shardCountDefault = 256;
/** Payload on its way to the log, of one shard and of all. */
const payloadBytesMax = 64 << 20;
/** Entries behind the state that a start applies again, at most. */
const compactEntries = 20_000;
/** A node that gives a leadership away tries again this often, milliseconds. */
const lookAgainMs = 200;
const takeOverLookMs = 50;
/** Without an answer the others elect somebody by themselves. */
const handOverMs = 1_000;
/** The election timer of this rank runs out last. */
const lastRank = 8;
const nobody: SoftState = { role: "follower", leader: 0, term: 0 };

/**
 * How many shards the file system has. The last group of a new one is made first, so that the first
 * start can be stopped anywhere: whoever finds a group finds that one, and knows how many there
 * are. `wanted`: null for what there is, and the default for a new file system.
 */
export function shardCountOf({ groups }: Pick<GroupLog, "groups">, wanted: number | null): number {
  const known = Math.max(0, ...groups.keys());
  if (known === 0) return wanted ?? shardCountDefault;
  if (wanted === null || wanted === known) return known;
  throw new CfsError("INVALID", `this file system has ${known} shard${known === 1 ? "" : "s"}, not ${wanted}`, {
    details: { next: "start the server without --shards; the number is fixed when a file system is created" },
  });
}

export class Replicas {
  readonly self: number;
  /** In ascending order. */
  readonly groups: readonly GroupId[];
  readonly driver: MultiRaft<Outcome>;
  readonly patience: Patience | undefined;
  readonly reads: RecordReads;
  readonly #clock: Clock;
  readonly #log: GroupLog;
  readonly #machines: ReadonlyMap<GroupId, NamespaceMachine>;
  readonly #roles: Roles;
  /** Of the newest epoch that this node knows. */
  #team: Team | null = null;
  #cancelYield: (() => void) | null = null;
  #cancelSuccession: () => void = () => undefined;
  /** A change of the role is reported only behind the writes of the log, which may hang. */
  #isAside = false;
  #isClosed = false;
  /** This node does not lead the group any more; null stands for all groups. */
  onLost: (group: GroupId | null) => void = () => undefined;

  private constructor(
    driver: MultiRaft<Outcome>,
    parts: Pick<ReplicasParts, "clock" | "log" | "patience"> & {
      readonly machines: ReadonlyMap<GroupId, NamespaceMachine>;
      readonly roles: Roles;
      readonly reads: RecordReads;
    },
    self: number,
  ) {
    this.driver = driver;
    this.self = self;
    this.groups = [...driver.groups].toSorted((one, other) => one - other);
    this.patience = parts.patience;
    this.reads = parts.reads;
    this.#clock = parts.clock;
    this.#log = parts.log;
    this.#machines = parts.machines;
    this.#roles = parts.roles;
    parts.roles.onLost = (group) => {
      if (group === null || this.#team?.isOwn(group - 1) === true) this.#team?.end();
      this.onLost(group);
    };
    parts.log.backlogs.files.mayLast = () => (this.map?.rulesVersion ?? 0) >= rulesWithCatchUp;
    parts.roles.onChange = () => this.#yieldLater(0);
  }

  /**
   * Opens the groups that the log has, and makes those that are missing: of a new file system with
   * this node as the only voter, else without anybody, for the leader to fill. `onFailed`: the node
   * cannot go on.
   */
  static async open(parts: ReplicasParts, options: ReplicasOptions, onFailed: (error: CfsError) => void): Promise<Replicas> {
    const { shardCount, self = 1 } = options;
    const machines = new Map<GroupId, NamespaceMachine>();
    const roles = new Roles();
    const reads = new RecordReads();
    parts.kv.onRead = (count) => reads.note(count);
    const driver = await openDriver(parts, options, machines, {
      onRole: (group, role) => roles.set(group, role),
      // Voters answer heartbeats behind their writes.
      onWritten: (_groupCount, durationMs) => parts.patience?.noteRoundTrip(durationMs),
      onBroken: (reason) => {
        roles.onLost(null);
        onFailed(reason);
      },
    });
    try {
      const configuration = { voters: self === 1 ? [self] : [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
      const known = new Set(driver.groups);
      const missing = Array.from({ length: shardCount }, (_, index) => index + 1).filter((group) => !known.has(group));
      // The last one before all others, and those together.
      const last = known.size === 0 ? missing.pop() : undefined;
      if (last !== undefined) await driver.createGroup(last, configuration);
      await Promise.all(missing.map((group) => driver.createGroup(group, configuration)));
      return new Replicas(driver, { ...parts, machines, roles, reads }, self);
    } catch (reason) {
      await driver.close();
      throw reason;
    }
  }

  machine(group: GroupId): NamespaceMachine {
    const machine = this.#machines.get(group);
    if (machine === undefined) throw new CfsError("CORRUPT", `shard ${group} has no state`);
    return machine;
  }

  /** It goes on while this process stands still. */
  get machineClock(): Clock {
    return this.#clock;
  }

  /** The replicas of all other groups are empty. */
  get heldGroups(): readonly GroupId[] {
    return this.groups.filter((group) => this.#log.groups.get(group)?.lastIndex !== 0);
  }

  /** Frees state, entries and payloads of a shard that has not needed this node since the floor. */
  async release(group: GroupId, floor: LogPosition): Promise<boolean> {
    if (this.machine(group).turnCount > 0) return false;
    const isReleased = await this.driver.release(group, floor, () => this.machine(group).stageEmpty(floor));
    if (isReleased) await this.machine(group).cleared;
    return isReleased;
  }

  /** The tables of nodes and drives, as far as this node knows them; null before it knows any. */
  get map(): Superblock | null {
    return this.machine(firstGroup).state.superblock();
  }

  /** The nodes that should serve nothing, and whose absence starts no rebuild. */
  get inMaintenance(): readonly number[] {
    const found = this.map?.nodes.filter(({ state, maintenanceUntilSec }) => state !== "removed" && maintenanceUntilSec !== undefined);
    return found?.map(({ number }) => number) ?? [];
  }

  /** The coordinator; 0 when nobody is known. */
  get leader(): number {
    const known = this.#roles.of(firstGroup);
    if (!this.#isAside || this.#isClosed) return known.leader;
    const { leader } = this.driver.status(firstGroup);
    return leader === this.self && known.leader !== leader ? 0 : leader;
  }

  /** This node can lead without asking anybody. */
  get isOnlyVoter(): boolean {
    return this.groups.every((group) => {
      const { voters, votersOutgoing } = this.driver.status(group).configuration;
      return votersOutgoing.length === 0 && voters.length === 1 && voters[0] === this.self;
    });
  }

  /** The nodes that can coordinate. */
  get voters(): readonly number[] {
    return this.driver.status(firstGroup).configuration.voters;
  }

  /** Resolves when who leads the first shard has changed, or after the time. */
  changed(timeoutMs: number): Promise<void> {
    return this.#roles.changed(this.#clock, timeoutMs);
  }

  /** Resolves all calls of `changed`. */
  endWaits(): void {
    this.#roles.endWaits();
  }

  get isOutOfSpace(): boolean {
    return this.#log.room !== "enough";
  }

  /** Of the first shard. */
  get term(): number {
    return this.#roles.of(firstGroup).term;
  }

  /** Gives away the shards that belong to other nodes in this epoch. */
  follow(team: Team): void {
    this.#team = team;
    this.#cancelYield?.();
    this.#cancelYield = null;
    this.#yieldLater(0);
  }

  /** For the only voter: resolves when it leads the first shard. */
  async elect(): Promise<void> {
    await this.#takeOver([firstGroup], null);
  }

  /**
   * Resolves when this node leads its shards of the epoch, and has applied everything that was
   * committed before. The team ends when the node loses one of them.
   * `isKept`: this node leads the shard, and no roster has given it to another one meanwhile.
   */
  async lead(team: Team, isKept: (shard: number) => boolean = () => false): Promise<void> {
    const own = this.groups.filter((group) => team.isOwn(group - 1) && !isKept(group - 1));
    team.mustLast();
    this.follow(team);
    await this.#takeOver(
      own.filter((group) => group !== firstGroup),
      team,
    );
    if (team.isCoordinator && (this.leader !== this.self || this.term !== Math.floor(team.epoch / epochsPerTerm))) team.end();
    await Promise.race([team.over, Promise.all(own.map((group) => this.driver.readIndex(group)))]);
    team.mustLast();
  }

  async #takeOver(groups: readonly GroupId[], team: Team | null): Promise<void> {
    const { driver } = this;
    const takeOver = new TakeOver(driver, this.#clock);
    for (;;) {
      if (this.#isClosed || driver.broken !== null) throw driver.broken ?? new CfsError("IO", "the server is closing");
      team?.mustLast();
      const missing = groups.filter((group) => this.#roles.of(group).role !== "leader");
      if (missing.length === 0) return;
      const givers = [...(team?.others ?? []), ...(team?.givers ?? []), ...this.inMaintenance.filter((node) => driver.ranks.isUp(node))];
      for (const group of missing) takeOver.step(group, givers, stretchOf(this));
      await this.changed(takeOverLookMs);
    }
  }

  #yieldLater(delayMs: number): void {
    if (this.#isClosed || this.groups.length === 1) return;
    this.#cancelYield ??= this.#clock.after(delayMs, () => {
      this.#cancelYield = null;
      if (this.#yield()) this.#yieldLater(lookAgainMs);
    });
  }

  /** Gives the shards of other nodes to them. True when this node leads any. */
  #yield(): boolean {
    const team = this.#team;
    if (team === null || team.isOver) return false;
    const own = this.groups.filter(
      (group) => group !== firstGroup && this.#roles.of(group).role === "leader" && !team.isOwn(group - 1) && !team.isDark(group - 1),
    );
    for (const group of own) this.driver.transferLeadership(group, team.ownerOf(group - 1));
    return own.length > 0;
  }

  /** The coordinator is down. `order`: the place of this node among the voters that are left. */
  succeed(order: number, isBack: () => boolean): void {
    if (this.#isClosed) return;
    const { driver, patience } = this;
    this.#cancelSuccession();
    this.#cancelSuccession = beginSuccession({ driver, patience, clock: this.#clock, group: firstGroup, order, isBack });
  }

  /** Meanwhile this node lets others coordinate, and learns who does without its drives. */
  standAside(isAside: boolean): void {
    this.#isAside = isAside;
    this.driver.steer(firstGroup, (raft) => {
      raft.setRank(isAside ? lastRank : 0);
      if (isAside) raft.resign();
    });
  }

  /** Gives the leadership to one of these voters. Returns false when none of them follows. */
  async handOver(heirs: readonly number[]): Promise<boolean> {
    const { driver } = this;
    const { progress, term } = driver.status(firstGroup);
    const [heir] = progress
      .filter(({ node, state }) => state === "replicate" && heirs.includes(node))
      .toSorted((one, other) => Number(other.isActive) - Number(one.isActive) || other.match - one.match);
    if (heir === undefined || !driver.transferLeadership(firstGroup, heir.node)) return false;
    const untilMs = this.#clock.monotonicMs() + handOverMs * stretchOf(this);
    const isWaiting = (): boolean => !this.#isClosed && (this.leader === this.self || this.leader === 0);
    while (isWaiting() && this.#clock.monotonicMs() < untilMs) await this.changed(takeOverLookMs);
    // A leader that has tried a transfer gets no lease in that term, so it could answer no mount.
    if (!this.#isClosed && driver.status(firstGroup).term === term) driver.steer(firstGroup, (raft) => raft.resign());
    return true;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelYield?.();
    this.#cancelSuccession();
    await this.driver.close();
  }
}

function openDriver(
  { log, kv, clock, patience, random, logger, peers, schedule, rules, makeRaft, onMachine }: ReplicasParts,
  { self = 1, caches, compactBytes }: ReplicasOptions,
  machines: Map<GroupId, NamespaceMachine>,
  events: MultiRaftListener,
): Promise<MultiRaft<Outcome>> {
  const changes = new ChangedKeys(kv, () => changedBytesMax([...machines.values()].map(({ space }) => space)));
  const hasTier = (group: GroupId): boolean =>
    machines.get(group)?.watcher !== null || machines.get(firstGroup)?.state.tierSettings() !== null;
  return MultiRaft.open<Outcome>(
    {
      log,
      clock,
      patience,
      random,
      logger,
      crc32c,
      peers: peers ?? { send: () => undefined },
      // A node has the same number in all groups.
      placement: { self: () => self, peerOf: (_group, replica) => replica },
      openMachine: async (group, snapshotIndex) => {
        const changedKeys = (): ChangedKeys | null => (hasTier(group) ? changes : null);
        const machine = await NamespaceMachine.open({ kv, clock, logger, caches, changedKeys }, group, snapshotIndex);
        machines.set(group, machine);
        onMachine?.(group, machine);
        return machine;
      },
      schedule: schedule ?? ((run) => void setImmediate(run)),
      scheduleNow: schedule ?? queueMicrotask,
      ...(rules === undefined ? {} : { rules }),
      ...(makeRaft && { makeRaft }),
    },
    {
      compactBytes,
      // Longer than a tick, so that most appends leave with a heartbeat.
      appendWaitMs: 120,
      skipBytes: compactBytes / 128,
      nodeCompactBytes: compactBytes,
      compactEntries,
      backlogBytesMin: 8 * compactBytes,
      payloadBytesMax,
      nodePayloadBytesMax: payloadBytesMax,
      wakefulGroup: firstGroup,
      raft: { readMode: "lease", leaseTicks, learnerHeartbeatStride: 5 },
    },
    events,
  );
}

/** Who leads which group, and who waits for a change. */
class Roles {
  readonly #roles: Map<GroupId, SoftState> = new Map();

  readonly #waiting: Set<() => void> = new Set();
  onChange: () => void = () => undefined;
  /** This node does not lead the group any more; null stands for all groups. */
  onLost: (group: GroupId | null) => void = () => undefined;

  of(group: GroupId): SoftState {
    return this.#roles.get(group) ?? nobody;
  }

  set(group: GroupId, role: SoftState): void {
    const before = this.#roles.get(group);
    this.#roles.set(group, role);
    if (before?.role === "leader" && (role.role !== "leader" || role.term !== before.term)) this.onLost(group);
    this.endWaits();
    this.onChange();
  }

  endWaits(): void {
    for (const wake of this.#waiting) wake();
  }

  async changed(clock: Clock, timeoutMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.add(resolve);
    await waitAtMost(clock, timeoutMs, promise);
    this.#waiting.delete(resolve);
  }
}
