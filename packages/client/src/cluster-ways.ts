/** How a client finds the servers of its cluster, and on which way it connects to each. */
import { adminService } from "@cfs/api";
import { CfsError, formatAddress, systemRandom } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { addressOf, NetworkTransport, Routes, UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity, Connection, Detour, PayloadPool, ServerAddress, TransportChoice, UnaryMethod } from "@cfs/rpc";
import { ServerAddresses } from "@cfs/session/client";
import type { HandOver } from "@cfs/vfs";
import { lineageJudge } from "./known-lineage.ts";
import type { OwnCertificate } from "./own-certificate.ts";

export interface ClusterWaysParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly pool: PayloadPool;
  readonly choice: TransportChoice;
  readonly handOver?: HandOver | undefined;
  /** Where this machine remembers a forced repair of the cluster. */
  readonly home?: string | undefined;
  /** Null: all servers are on this machine. */
  readonly certificate: OwnCertificate | null;
  readonly nodeSecurity?: (() => ClientSecurity | null) | undefined;
}

const timeoutMs = 5_000;
const headStartMs = 300;

export class ClusterWays {
  readonly #clock: Clock;
  readonly #routes: Routes;
  readonly #handOver: HandOver | undefined;
  readonly #certificate: OwnCertificate | null;
  readonly servers: ServerAddresses;
  /** Each attempt would wait for the old ones among them. */
  #savedAddresses: ReadonlySet<string>;

  constructor({ certificate, ...parts }: ClusterWaysParts, server: ServerAddress) {
    this.#clock = parts.clock;
    this.#certificate = certificate;
    this.#savedAddresses = new Set(certificate?.knownAddresses.map(formatAddress));
    // The local stream shows no certificate, so the server would not know the tenant or the role.
    const options = certificate?.isConfined === true ? { isLocalPreferred: false } : {};
    const judgeLineage = lineageJudge({ ...parts, home: parts.nodeSecurity ? undefined : parts.home }, certificate?.clusterId);
    const transport = new NetworkTransport(
      { ...parts, judgeLineage, security: () => certificate?.security ?? parts.nodeSecurity?.() ?? null },
      options,
    );
    this.#handOver = parts.handOver;
    const remembered = (parts.handOver?.fact("servers") as string[] | undefined)?.map(addressOf) ?? certificate?.cluster.others;
    this.servers = new ServerAddresses([server, ...(server.others ?? [])], parts.clock, remembered);
    const relays = (): readonly string[] => (certificate === null ? [] : this.servers.all);
    this.#routes = new Routes({ ...parts, transport, random: systemRandom(), servers: relays });
  }

  /** The next worker needs them too: the server that the mount was told may be gone by then. */
  readonly learn: ServerAddresses["learn"] = (...news) => {
    this.servers.learn(...news);
    this.#certificate?.learn(news[1]);
    this.#handOver?.note("servers", this.servers.all);
  };

  get detours(): readonly Detour[] {
    return this.#routes.detours;
  }

  /** To HOST:PORT. Without an address: to the coordinator, as far as it is known. */
  readonly session = async (signal: AbortSignal, wanted?: string): Promise<Connection> => {
    const connect = (address: Address): Promise<Connection> => this.#routes.connect(address, { timeoutMs, signal });
    try {
      if (wanted === undefined || this.#certificate?.isDoubted === true) await this.#certificate?.renewIfEnded(signal);
      return await (wanted === undefined ? this.servers.connect(connect) : connect(addressOf(wanted)));
    } catch (reason) {
      if (wanted === undefined) this.#takeNewAddresses();
      throw this.#certificate?.judgeFailure(reason) ?? reason;
    }
  };

  /** All servers may have moved, and another process of this user may have been told where to. */
  #takeNewAddresses(): void {
    const saved = this.#certificate?.knownAddresses ?? [];
    const added = saved.filter((address) => !this.#savedAddresses.has(formatAddress(address)));
    if (added.length > 0) this.servers.remember(added);
    this.#savedAddresses = new Set(saved.map(formatAddress));
  }

  readonly blocks = async (address: string, signal: AbortSignal, isForThread = false): Promise<Connection> =>
    this.#routes.connect(addressOf(address), { timeoutMs, signal, service: "Blocks", isForThread });

  /** A call of the API, to the first server that answers. */
  async call<Request, Reply>(
    method: UnaryMethod<Request, Reply>,
    request: Request,
    options: { timeoutMs: number; signal: AbortSignal },
  ): Promise<Reply> {
    await using client = await this.openCalls(options.signal);
    return await client.call(method, request, options);
  }

  /** Of the servers, without a session. Undefined if they do not tell. */
  async askClusterId(): Promise<string | undefined> {
    if (this.#certificate?.isConfined === true) return this.#certificate.clusterId;
    try {
      return (await this.call(adminService.status, { isPoll: true }, { timeoutMs, signal: new AbortController().signal })).clusterId;
    } catch (reason) {
      if (reason instanceof CfsError) return undefined;
      throw reason;
    }
  }

  /** A connection for many calls. Each higher `turn` prefers the next server. */
  openCalls(signal: AbortSignal, turn = 0): Promise<UnaryClient> {
    const { all } = this.servers;
    const [first = "", ...others] = [...all.slice(turn % all.length), ...all.slice(0, turn % all.length)];
    const parts = { clock: this.#clock, security: this.#certificate?.security ?? null };
    const servers = { ...addressOf(first), others: others.map(addressOf) };
    return UnaryClient.openAny(parts, servers, { timeoutMs, headStartMs, signal });
  }

  /** The connections belong to their owners. */
  close(): Promise<void> {
    return this.#routes.close();
  }
}
