/** An NFS server for a list of shares. It joins the programs, and serves them all on one port. */
import { CfsError, Periodic, sparingLogger } from "@cfs/core";
import type { CallFigures, Clock, Logger, PeriodicWork, Random } from "@cfs/core";
import type { Admission } from "@cfs/native";
import { CallCounts } from "./call-counts.ts";
import type { CallCount } from "./call-counts.ts";
import { GssAcceptor } from "./kerberos/gss-acceptor.ts";
import type { KerberosConfig } from "./kerberos/kerberos-config.ts";
import { Grace } from "./locks/grace.ts";
import type { LockRecords } from "./locks/grace.ts";
import { heldRenewMs } from "./locks/held-until.ts";
import type { HeldUntil } from "./locks/held-until.ts";
import { LockRegistry } from "./locks/lock-registry.ts";
import { LockWaiters } from "./locks/lock-waiters.ts";
import { nlmProgram } from "./locks/nlm-program.ts";
import { nlmClientOf, StatusMonitor } from "./locks/status-monitor.ts";
import { Dispatcher } from "./rpc/dispatcher.ts";
import type { Program } from "./rpc/dispatcher.ts";
import { LocalCallers } from "./rpc/local-callers.ts";
import { portmapPrograms, setRegistered } from "./rpc/portmap.ts";
import type { RecordMemory } from "./rpc/record-format.ts";
import { portmapPort } from "./rpc/rpc-client.ts";
import { RpcServer } from "./rpc/rpc-server.ts";
import type { Share } from "./shares/share.ts";
import { ShareTable } from "./shares/share-table.ts";
import { MountProgram } from "./v3/mount-program.ts";
import { nfs3Program } from "./v3/nfs3-program.ts";
import { ClientTable } from "./v4/client-table.ts";
import type { Layouts } from "./v4/layouts.ts";
import { nfs4Program } from "./v4/nfs4-program.ts";
import { PseudoDirectory } from "./v4/pseudo-directory.ts";

export interface NfsServerParts {
  readonly shares: readonly Share[];
  readonly admission: Admission;
  readonly records: LockRecords;
  readonly held?: HeldUntil | null;
  readonly layouts?: Layouts | null;
  readonly pool: RecordMemory;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly calls?: CallFigures | undefined;
}

export interface NfsServerOptions {
  /** Null means all addresses. */
  readonly host: string | null;
  readonly port: number;
  /** Differs between gateways, and stays over restarts. */
  readonly serverName: string;
  readonly connectionsMax: number;
  /** Pairs of a process and a file. Each one can take a descriptor. */
  readonly lockHoldersMax: number;
  /** The lease of NFSv4 clients, and the usual grace period. */
  readonly leaseSeconds: number;
  readonly kerberos?: KerberosConfig | undefined;
}

export interface ClientReport {
  readonly address: string;
  connections: number;
  calls: number;
  receivedBytes: number;
  sentBytes: number;
  locks: number;
  /** Of NFSv4. */
  sessions: number;
  /** Of NFSv3, since the start of the gateway. */
  readonly mounts: string[];
}

export interface NfsReport {
  readonly clients: readonly ClientReport[];
  readonly calls: readonly CallCount[];
  readonly graceSeconds: number;
  readonly bufferBytes: number;
  readonly evictedConnections: number;
  /** By reason. Only a gateway with a keytab has them. */
  readonly kerberosRefusals?: Readonly<Record<string, number>> | undefined;
}

export class NfsServer {
  readonly #options: NfsServerOptions;
  readonly #logger: Logger;
  readonly #counts: CallCounts;
  readonly #kerberos: GssAcceptor | null;
  readonly #locks: LockRegistry;
  readonly #waiters: LockWaiters;
  readonly #clients: ClientTable;
  readonly #mount: MountProgram;
  readonly #programs: readonly Program[];
  readonly #rpc: RpcServer;
  readonly #chores: readonly Periodic[];
  #isRegistered = false;

  private constructor(parts: NfsServerParts, options: NfsServerOptions) {
    const { clock, random, records, pool, layouts = null } = parts;
    const logger = sparingLogger(parts.logger, clock);
    const counts = new CallCounts(parts.calls);
    const shares = new ShareTable(parts.shares, logger, options.kerberos !== undefined);
    const locks = new LockRegistry(new Grace(records, options.leaseSeconds), logger, options.lockHoldersMax, parts.held);
    const waiters = new LockWaiters(locks, logger);
    const monitor = new StatusMonitor(locks, shares, logger, records.startCount);
    const clients = new ClientTable({ locks, random, logger }, options.leaseSeconds);
    const root = new PseudoDirectory("/", parts.shares, clock.wallTime());
    locks.onReleased = (file) => waiters.retry(file);
    locks.clientsWithOpenFiles = () => clients.keysWithOpenFiles();
    this.#options = options;
    this.#logger = logger;
    this.#counts = counts;
    this.#locks = locks;
    this.#waiters = waiters;
    this.#clients = clients;
    this.#mount = new MountProgram(shares, logger);
    this.#programs = [
      nfs3Program(shares, locks),
      nfs4Program({ shares, clients, locks, layouts, logger, root, counts, clock, serverName: options.serverName }),
      this.#mount,
      nlmProgram({ shares, locks, waiters, monitor, logger }),
      monitor,
    ];
    this.#kerberos = options.kerberos
      ? new GssAcceptor({ clock, random, pool, logger, refusals: shares.refusals }, options.kerberos)
      : null;
    const dispatcher = new Dispatcher({
      kerberos: this.#kerberos,
      programs: [...this.#programs, ...portmapPrograms(this.#programs, options.port)],
      counts,
      clock,
      logger,
    });
    const isKnown = (address: string): boolean => parts.shares.some((share) => share.allowsAddress(address));
    this.#rpc = new RpcServer(
      { dispatcher, callers: new LocalCallers(parts.admission, clock), pool, clock, logger, isKnown },
      options.connectionsMax,
    );
    const failure = "the upkeep of locks failed";
    const warnOfLocks = (reason: unknown): void => logger.warn(failure, { reason: CfsError.from(reason).message });
    const every = (intervalMs: number, work: PeriodicWork): Periodic => new Periodic({ clock, logger }, { intervalMs, failure }, work);
    const hasSeveralTrees = new Set(parts.shares.map(({ tree }) => tree)).size > 1;
    this.#chores = [
      every(1000, () => this.#rpc.tick(hasSeveralTrees)),
      every(1000, () => clients.tick()),
      every(1000, () => locks.grace.tick()),
      every(1000, () => locks.lost.tick()),
      every(1000, () => monitor.notifyClients()),
      every(1000, () => records.keeper?.keep(locks) ?? "done"),
      // A stop must not wait for it, because it hangs through an outage.
      every(heldRenewMs, () => void locks.renew().catch((reason: unknown) => warnOfLocks(reason))),
      every(250, () => waiters.retry()),
      every(5000, () => locks.updateRecords()),
    ];
  }

  static async open(parts: NfsServerParts, options: NfsServerOptions): Promise<NfsServer> {
    const server = new NfsServer(parts, options);
    await server.#rpc.listen(options.host, options.port);
    for (const chore of server.#chores) chore.start();
    return server;
  }

  /** Makes the port known on port 111. Returns the programs that clients will not find there. */
  async announce(): Promise<readonly string[]> {
    try {
      const missing = await setRegistered(this.#programs, this.#options.port, true);
      this.#isRegistered = true;
      return missing;
    } catch (reason) {
      this.#logger.debug("no rpcbind answers", { reason: String(reason) });
    }
    try {
      await this.#rpc.listen(this.#options.host, portmapPort);
      return [];
    } catch (reason) {
      this.#logger.debug("the gateway cannot be the portmapper", { reason: CfsError.from(reason).text });
      return this.#programs.map(({ name }) => name);
    }
  }

  report(): NfsReport {
    const rows = new Map<string, ClientReport>();
    const rowOf = (address: string): ClientReport => {
      const row = rows.get(address) ?? {
        address,
        connections: 0,
        calls: 0,
        receivedBytes: 0,
        sentBytes: 0,
        locks: 0,
        sessions: 0,
        mounts: [],
      };
      rows.set(address, row);
      return row;
    };
    for (const { peer, callCount, receivedBytes, sentBytes } of this.#rpc.connections) {
      const row = rowOf(peer.address);
      row.connections++;
      row.calls += callCount;
      row.receivedBytes += receivedBytes;
      row.sentBytes += sentBytes;
    }
    for (const { address, sessions } of this.#clients.clients.values()) rowOf(address).sessions += sessions.size;
    for (const [key, count] of this.#locks.counts())
      rowOf((nlmClientOf(key) ?? this.#clients.withKey(key)[0])?.address ?? "").locks += count;
    for (const { client } of this.#locks.lost.records) rowOf(nlmClientOf(client)?.address ?? "");
    for (const { address, path } of this.#mount.mounts) rows.get(address)?.mounts.push(Buffer.from(path, "latin1").toString());
    return {
      clients: [...rows.values()],
      calls: this.#counts.list(),
      graceSeconds: this.#locks.grace.secondsLeft,
      bufferBytes: this.#rpc.heldBytes,
      evictedConnections: this.#rpc.evictedCount,
      kerberosRefusals: this.#kerberos?.refusalCounts,
    };
  }

  /** Closes the connections of a client, and releases its locks. It may connect again. */
  async disconnect(address: string): Promise<void> {
    for (const connection of this.#rpc.connections) if (connection.peer.address === address) connection.close();
    for (const client of [...this.#clients.clients.values()]) if (client.address === address) await this.#clients.remove(client);
    for (const key of this.#locks.clients) if (nlmClientOf(key)?.address === address) await this.#locks.takeAway(key);
  }

  async close(): Promise<void> {
    await this.#rpc.close();
    if (this.#isRegistered) {
      this.#isRegistered = false;
      await setRegistered(this.#programs, this.#options.port, false).catch((reason: unknown) =>
        this.#logger.warn("rpcbind still lists the gateway", { reason: String(reason) }),
      );
    }
    for (const part of [...this.#chores, this.#waiters, this.#locks]) await part.close();
  }
}
