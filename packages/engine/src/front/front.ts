/**
 * What the mounts of a node depend on: sessions, leases, locks, rate limits and the drives. It
 * lives as long as the node serves. It takes a shard and gives one up, and the others notice
 * nothing.
 *
 * Invariant: a shard is served only after all that it has committed is applied, and after its table
 * of leases has come or its sessions are expected.
 */
import { CfsError, errnoByCode, inParallel } from "@cfs/core";
import type { ClientId, Clock, Logger, Random } from "@cfs/core";
import { Capacity, payloadPool } from "@cfs/drives";
import { shardOf } from "@cfs/namespace";
import { openSessionIn, SessionServer, Sharing } from "@cfs/session/server";
import type { ConflictReport, FileReader, ShardLog } from "@cfs/session/server";
import { termByShard } from "@cfs/storage";
import { DriveTable } from "../io/placement/drive-table.ts";
import type { DriveTableOptions, DriveTableParts } from "../io/placement/drive-table.ts";
import { DriveFill } from "../io/placement/drive-fill.ts";
import { Rates } from "../io/rates.ts";
import { PatientReader } from "../io/read/patient-reader.ts";
import { endTruncations } from "../upkeep/reclaim/truncations.ts";
import type { NodeLog } from "../shards/node-log.ts";
import { firstGroup } from "../shards/replicas.ts";
import { clientsOf } from "../shards/shards.ts";
import type { Shards } from "../shards/shards.ts";
import type { Legacy, Tenure, TenureListener, Tenures } from "../shards/tenures.ts";
import { ReservedSpace } from "../io/write/reserved-space.ts";
import { UnnamedSegments } from "../io/write/unnamed-segments.ts";
import { Engines, followingPorts } from "./engines.ts";
import type { EnginePorts } from "./engines.ts";
import { LastingTier } from "./lasting-tier.ts";
import { SessionPeers } from "./other-servers.ts";
import type { DrivePresence } from "@cfs/storage";

export interface FrontParts extends DriveTableParts {
  readonly shards: Shards;
  readonly log: NodeLog;
  readonly directReads: { readonly addressOf: (node: number) => string | null };
  /** Default: a new one. The simulator watches its own. */
  readonly sharing?: Sharing;
  /** A mount has reported a late change that it could not apply. */
  readonly onConflict?: (report: ConflictReport) => void;
  readonly random: Random;
}

export interface FrontOptions extends Omit<DriveTableOptions, "term"> {
  /** After so long the session of a silent mount ends. Default: 24 hours. */
  readonly sessionKeepMs?: number | undefined;
  /** This node has a key for its drives. */
  readonly isEncrypted?: boolean;
}

/** The sessions that have a record, for each shard that is about to be served. */
export type Arrivals = ReadonlyMap<Tenure, readonly ClientId[]>;

const recordsInParallel = 16;
const fronts = new WeakMap<Tenures, Promise<Front>>();

export class Front implements TenureListener {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tenures: Tenures;
  /** By shard; null for one that mounts do not get here. */
  readonly #logs: (ShardLog | null)[];
  readonly #engines = new Engines();
  readonly #peers: SessionPeers;
  /** The licence had a gap while this node coordinated, or only believed so. */
  #hadGap = false;
  readonly table: DriveTable;
  readonly capacity: Capacity;
  readonly reserved: ReservedSpace;
  readonly unnamed: UnnamedSegments;
  readonly sharing: Sharing;
  readonly rates: Rates;
  readonly tier: LastingTier;
  readonly sessions: SessionServer;
  /** By index: drives that have come back, and how they were, until an engine has checked them. */
  readonly returnedDrives: Map<number, DrivePresence> = new Map();

  private constructor(parts: FrontParts, built: Pick<Front, "table" | "capacity" | "reserved">, options: FrontOptions) {
    const { sessionKeepMs, isEncrypted = false } = options;
    const { shards, replicas, clock, random, logger, onConflict, sharing = new Sharing() } = parts;
    const [{ tenures, placement }, engines, pool] = [shards, this.#engines, payloadPool(parts.io.pool)];
    this.#clock = clock;
    this.#logger = logger;
    this.#tenures = tenures;
    this.#logs = replicas.groups.map(() => null);
    this.table = built.table;
    this.capacity = built.capacity;
    this.reserved = built.reserved;
    this.sharing = sharing;
    this.unnamed = new UnnamedSegments(tenures, clock);
    tenures.vet = (command) => this.unnamed.vet(command);
    this.rates = new Rates({ shards, sharing, pool, clock, logger });
    const isSet = (): boolean => replicas.machine(firstGroup).state.tierSettings() !== null;
    this.tier = new LastingTier({ engines, fill: new DriveFill(built.capacity), isSet, clock });
    const [logs, { addressOf }] = [{ placement, list: this.#logs }, parts.directReads];
    this.#peers = new SessionPeers({ tenures, engines, logs, sessions: () => this.sessions, sharing, addressOf, clock });
    this.sessions = new SessionServer({
      ...followingPorts(engines),
      ...{ sharing, pool, clock, random, logger, sessionKeepMs, isEncrypted, onConflict },
      shards: logs,
      others: this.#peers,
      reader: this.#openReader(),
      figures: parts.log.figures,
      tenants: () => replicas.machine(firstGroup).state.trust().tenants,
      pace: (connection) => this.rates.pace(connection),
    });
    tenures.listener = this;
    tenures.licence.onGap = () => this.#distrust();
  }

  /** The same one for all rosters of these tenures. */
  static of(parts: FrontParts, options: FrontOptions): Promise<Front> {
    const { tenures } = parts.shards;
    const front = fronts.get(tenures) ?? Front.#open(parts, options);
    fronts.set(tenures, front);
    front.catch(() => fronts.delete(tenures));
    return front;
  }

  /** Null unless it takes mounts from roster to roster. */
  static serving(tenures: Tenures | null): Front | null {
    const front = tenures?.listener;
    return front instanceof Front && front.#engines.isOpen ? front : null;
  }

  static async #open(parts: FrontParts, options: FrontOptions): Promise<Front> {
    const { shards, clock, logger } = parts;
    const { team, tenures } = shards;
    const table = new DriveTable(parts, { ...options, term: termByShard });
    table.segments.termOf = (segment) => tenures.termOf(segment);
    await using stack = new AsyncDisposableStack();
    stack.defer(() => table.others.close());
    // The engine of the next roster may be open already, and watches the same states.
    team.mustLast();
    const reserved = new ReservedSpace(shards.list.map(({ state }) => state));
    const measuring = { measure: () => table.measure(), promisedBytes: () => reserved.bytes, idleStride: () => table.idleStride };
    const capacity = stack.adopt(await Capacity.open({ ...measuring, clock, logger }), (open) => open.close());
    if (tenures.isOver) throw new CfsError("AGAIN", "this server does not serve any more");
    stack.move();
    return new Front(parts, { table, capacity, reserved }, options);
  }

  get isCoordinator(): boolean {
    return this.#peers.isCoordinator;
  }

  #openReader(): FileReader {
    const logOf = (ino: Parameters<FileReader["read"]>[0]): ShardLog | null => this.#logs[shardOf(ino, this.#logs.length)] ?? null;
    const moved = (): Promise<never> => Promise.reject(new CfsError("STALE_HANDLE", "the shard has moved"));
    return new PatientReader({
      reader: { read: (ino, ...range) => (logOf(ino) === null ? moved() : this.#engines.now.reader.read(ino, ...range)) },
      isNodeAway: () => this.table.others.isAnyAway || this.#engines.now.team.isOver || this.tier.isAway,
      roster: () => this.#engines.now.team.epoch,
      // This command changes nothing.
      writeLog: (ino) => logOf(ino)?.run({ type: "refuse", errno: errnoByCode.IO }) ?? moved(),
      isClosed: () => !this.#engines.isOpen,
      clock: this.#clock,
    });
  }

  /** Ends what earlier leaders have left in the new shards. `strangers` get a record there. */
  async prepare(shards: Shards, strangers: readonly ClientId[]): Promise<Arrivals> {
    const arriving = this.#tenures.list.filter(({ number }) => this.#logs[number] === null);
    shards.team.mustLast();
    const prepare = async (tenure: Tenure): Promise<readonly [Tenure, readonly ClientId[]]> => {
      const shard = shards.at(tenure.number);
      await shards.transactionsOf(tenure.number).settle();

      if (tenure.number > 0)
        await inParallel(strangers, recordsInParallel, async (clientId) => void (await openSessionIn(shard, clientId)));
      const [recorded] = await Promise.all([clientsOf(shard.state), endTruncations({ shard, clock: this.#clock, logger: this.#logger })]);
      return [tenure, recorded];
    };
    return new Map(await Promise.all(arriving.map(prepare)));
  }

  /** In the turn in which the engine is built, because its workers take leases too. */
  enter(ports: EnginePorts, arrivals: Arrivals, legacies: readonly Legacy[]): void {
    const { team } = ports;
    if (!this.#tenures.licence.isValid) this.#distrust();
    for (const [tenure, recorded] of arrivals) {
      this.#logs[tenure.number] = logOfTenure(tenure, team.epoch, this.#logs.length);
      // Each term has one leader, so nobody has served the shard in between.
      const legacy = legacies.find(({ shard, term }) => shard === tenure.number && term + 1 === tenure.term && tenure.isFirstOfTerm);
      this.sharing.takeShard(tenure.number, recorded, legacy?.holdings ?? null);
    }
    for (const other of this.table.others.list) if (!team.present.includes(other.node)) other.forgetSpace();
    this.#peers.follow(team);
    this.#engines.enter(ports);
    this.sessions.follow(new Map([...arrivals].map(([{ number }, recorded]) => [number, recorded])));
  }

  #distrust(): void {
    this.#hadGap = this.isCoordinator;
    if (this.isCoordinator) return;
    if (this.sessions.sessions.some(({ isConnected }) => isConnected))
      this.#logger.info("the licence of this server had a gap, so its mounts must connect again");
    this.sessions.distrust();
  }

  lose(tenures: readonly Tenure[]): Legacy[] {
    const served = tenures.filter(({ number }) => this.#logs[number] !== null);
    const shards = served.map(({ number }) => number);
    if (shards.length === 0) return [];
    for (const shard of shards) this.#logs[shard] = null;
    // Before the connections end, which would serve the requests behind theirs.
    const all = this.sharing.giveShards(shards);
    this.sessions.lose(shards);
    if (this.#hadGap) this.#distrust();
    return served.flatMap(({ number: shard, term }) => {
      const holdings = all.get(shard);
      return holdings === undefined ? [] : { shard, term, holdings };
    });
  }

  async closeSessions(): Promise<void> {
    const closing = this.sessions.close();
    this.#engines.close();
    await (this.#tenures.team.isOver || this.#tenures.isOver
      ? Promise.all([closing, this.rates.close()])
      : closing.then(() => this.rates.close()));
  }

  async close(): Promise<void> {
    this.sessions.distrust();
    await Promise.all([this.closeSessions(), this.capacity.close(), this.table.others.close()]);
  }
}

/** Commands of clients may need other shards too. */
function logOfTenure({ shard, transactions }: Tenure, since: number, shardCount: number): ShardLog {
  return {
    since,
    get state() {
      return shard.state;
    },
    propose: (proposal) => (shardCount === 1 ? shard : transactions).propose(proposal),
    proposeCrossing: (proposals) => transactions.proposeCrossing(proposals),
    run: (command) => shard.run(command),
    commit: (command, refusal) => shard.commit(command, refusal),
    confirm: () => shard.confirm(),
    whenRoom: (payloadBytes) => shard.whenRoom(payloadBytes),
    whenUnlocked: (ino) => shard.whenUnlocked(ino),
    mustNotBeStranded: (ino) => shard.mustNotBeStranded(ino),
  };
}
