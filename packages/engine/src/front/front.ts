/**
 * What the mounts of a node depend on: sessions, leases and locks. It takes a shard and gives one
 * up, and the others notice nothing.
 *
 * Invariant: a shard is served only after all that it has committed is applied, and after its table
 * of leases has come or its sessions are expected.
 */
import { assert, CfsError, errnoByCode, inParallel, isDefect } from "@cfs/core";
import type { ClientId, Clock, Logger, Random } from "@cfs/core";
import { payloadPool } from "@cfs/drives";
import { shardOf } from "@cfs/namespace";
import { openSessionIn, SessionServer } from "@cfs/session/server";
import type { ConflictReport, FileReader, OtherServers, SessionServerParts, ShardLog, Sharing } from "@cfs/session/server";
import type { DriveTable, DriveTableParts } from "../io/placement/drive-table.ts";
import { PatientReader } from "../io/read/patient-reader.ts";
import type { Team } from "../shards/team.ts";
import { endTruncations } from "../upkeep/reclaim/truncations.ts";
import { clientsOf } from "../shards/shards.ts";
import type { Shards } from "../shards/shards.ts";
import type { Legacy, Tenure, Tenures } from "../shards/tenures.ts";
import { SessionPeers } from "./other-servers.ts";

type OwnParts = "shards" | "others" | "sharing" | "pool" | "clock" | "random" | "logger";
/** What the rest of the engine does for mounts. */
export type SessionPorts = Omit<SessionServerParts, OwnParts>;

export interface FrontParts {
  readonly shards: Shards;
  readonly table: DriveTable;
  readonly sharing: Sharing;
  readonly portsOf: (front: Pick<Front, "insist">) => SessionPorts;
  readonly usages: OtherServers["usages"];
  readonly io: DriveTableParts["io"];
  readonly directReads: { readonly addressOf: (node: number) => string | null };
  readonly clock: Clock;
  readonly logger: Logger;
  /** A mount has reported a late change that it could not apply. */
  readonly onConflict?: (report: ConflictReport) => void;
  readonly random: Random;
}

export interface FrontOptions {
  /** After so long the session of a silent mount ends. Default: 24 hours. */
  readonly sessionKeepMs?: number | undefined;
  /** This node has a key for its drives. */
  readonly isEncrypted?: boolean;
}

/** The sessions that have a record, for each shard that is about to be served. */
export type Arrivals = ReadonlyMap<Tenure, readonly ClientId[]>;

const recordsInParallel = 16;

export class Front {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tenures: Tenures;
  /** By shard; null for one that mounts do not get here. */
  readonly #logs: (ShardLog | null)[];
  readonly #shards: Shards;
  readonly #table: DriveTable;
  readonly #sharing: Sharing;
  #nextRoster: PromiseWithResolvers<void> = Promise.withResolvers();
  #state: "opening" | "open" | "closed" = "opening";
  readonly #peers: SessionPeers;
  /** The licence had a gap while this node coordinated, or only believed so. */
  #hadGap = false;
  readonly sessions: SessionServer;

  constructor(parts: FrontParts, { sessionKeepMs, isEncrypted = false }: FrontOptions) {
    const { shards, sharing, usages, clock, random, logger, onConflict } = parts;
    const { tenures, placement } = shards;
    this.#clock = clock;
    this.#logger = logger;
    this.#tenures = tenures;
    this.#shards = shards;
    this.#table = parts.table;
    this.#sharing = sharing;
    this.#logs = Array.from({ length: shards.count }, () => null);
    const logs = { placement, list: this.#logs };
    const { addressOf } = parts.directReads;
    const ports = parts.portsOf(this);
    this.#peers = new SessionPeers({ tenures, front: this, usages, logs, sessions: () => this.sessions, sharing, addressOf, clock });
    this.sessions = new SessionServer({
      ...ports,
      ...{ sharing, clock, random, logger, sessionKeepMs, isEncrypted, onConflict },
      pool: payloadPool(parts.io.pool),
      shards: logs,
      others: this.#peers,
      reader: this.#openReader(ports.reader),
    });
    tenures.licence.onGap = () => this.#distrust();
  }

  /** It takes mounts. */
  get isOpen(): boolean {
    return this.#state === "open";
  }

  get team(): Team {
    return this.#shards.team;
  }

  /** For work that needs other nodes. It begins again if its roster ends before it. */
  async insist<Result>(work: (team: Team) => Promise<Result>): Promise<Result> {
    for (;;) {
      const { team } = this;
      const next = this.#nextRoster.promise;
      try {
        if (!team.isOver) return await work(team);
      } catch (reason) {
        if (!team.isOver || isDefect(reason)) throw reason;
      }
      await next;
      if (!this.isOpen) throw new CfsError("AGAIN", "this server does not serve any more");
    }
  }

  get isCoordinator(): boolean {
    return this.#peers.isCoordinator;
  }

  #openReader(reader: FileReader): FileReader {
    const logOf = (ino: Parameters<FileReader["read"]>[0]): ShardLog | null => this.#logs[shardOf(ino, this.#logs.length)] ?? null;
    const moved = (): Promise<never> => Promise.reject(new CfsError("STALE_HANDLE", "the shard has moved"));
    return new PatientReader({
      reader: { read: (ino, ...range) => (logOf(ino) === null ? moved() : reader.read(ino, ...range)) },
      isNodeAway: () => this.#table.others.isAnyAway || this.team.isOver,
      roster: () => this.team.epoch,
      // This command changes nothing.
      writeLog: (ino) => logOf(ino)?.run({ type: "refuse", errno: errnoByCode.IO }) ?? moved(),
      isClosed: () => !this.isOpen,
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

  /** In the turn in which the engine begins the roster, because its workers take leases too. */
  enter(arrivals: Arrivals, legacies: readonly Legacy[]): void {
    const { team } = this;
    assert(this.#state !== "closed", "a closed front takes no shard");
    if (!this.#tenures.licence.isValid) this.#distrust();
    for (const [tenure, recorded] of arrivals) {
      this.#logs[tenure.number] = logOfTenure(tenure, team.epoch, this.#logs.length);
      // Each term has one leader, so nobody has served the shard in between.
      const legacy = legacies.find(({ shard, term }) => shard === tenure.number && term + 1 === tenure.term && tenure.isFirstOfTerm);
      this.#sharing.takeShard(tenure.number, recorded, legacy?.holdings ?? null);
    }
    for (const other of this.#table.others.list) if (!team.present.includes(other.node)) other.forgetSpace();
    this.#peers.follow(team);
    this.#state = "open";
    this.#nextRoster.resolve();
    this.#nextRoster = Promise.withResolvers();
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
    const all = this.#sharing.giveShards(shards);
    this.sessions.lose(shards);
    if (this.#hadGap) this.#distrust();
    return served.flatMap(({ number: shard, term }) => {
      const holdings = all.get(shard);
      return holdings === undefined ? [] : { shard, term, holdings };
    });
  }

  async close(): Promise<void> {
    if (this.#tenures.isOver) this.sessions.distrust();
    const closing = this.sessions.close();
    this.#state = "closed";
    this.#nextRoster.resolve();
    await closing;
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
    chains: transactions.chains,
    proposeCrossing: (proposals) => transactions.proposeCrossing(proposals),
    run: (command) => shard.run(command),
    commit: (command, refusal) => shard.commit(command, refusal),
    confirm: () => shard.confirm(),
    whenRoom: (payloadBytes) => shard.whenRoom(payloadBytes),
    whenUnlocked: (ino) => shard.whenUnlocked(ino),
    mustNotBeStranded: (ino) => shard.mustNotBeStranded(ino),
  };
}
