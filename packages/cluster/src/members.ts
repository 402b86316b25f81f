/**
 * Which nodes are alive, by SWIM (docs/internals/membership.md). It finds nodes that hang or whose
 * cable is cut: their streams look open for a while.
 *
 * Packets name their sender by its number address, and a name may get another one at any time, as
 * that of a pod does. So the own name and those of missing nodes are looked up again and again.
 */
import { createHash } from "node:crypto";
import { lookup } from "node:dns/promises";
import { isIP, isIPv4 } from "node:net";
import { CfsError, formatAddress, Periodic, waitAtMost } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { nodeAead, nodeHash, noMetadata, SwimAgent } from "@cfs/membership";
import { addressOf } from "@cfs/rpc";
import type { Address } from "@cfs/rpc";
import { CheckedDeaths } from "./checked-deaths.ts";
import type { CheckedDeathsParts } from "./checked-deaths.ts";
import { UdpNetwork } from "./peers/udp-network.ts";

export interface MembersParts extends Pick<CheckedDeathsParts, "probe"> {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The id of a node that is alive again, or not any more. */
  readonly onMember: (nodeId: string, isAlive: boolean) => void;
  /** The number addresses of a name. Default: what this machine resolves. */
  readonly resolve?: (host: string) => Promise<readonly string[]>;
}

/** By the id of each other node, its HOST:PORT at the moment. */
export type Seeds = () => ReadonlyMap<string, string>;

export interface MembersOptions {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly listen: Address;
  /** HOST:PORT, where others reach this node. */
  readonly address: string;
  readonly seeds: Seeds;
  /** The secrets of the cluster at the moment; the first one seals. Null: it has none. */
  readonly keys: () => readonly string[] | null;
}

const joinTimeoutMs = 30_000;
const followKeysMs = 250;
const followNamesMs = 2_000;
/** In one round. Each holds a thread while a name server is silent. */
const lookupsMax = 8;
const earlierAddressesMax = 8;
const lookupCloseMs = 200;
/**
 * A loose timer makes ticks of 250 ms of this. The deadlines lie a little before a tick, so that
 * none of them waits for the next one.
 */
const swim = { tickMs: 225, probeTimeoutMs: 225, probeIntervalMs: 450 };

/** Without a secret the key only keeps packets of other clusters away. */
function gossipKeys({ keys, clusterId }: MembersOptions): { readonly id: number; readonly bytes: Uint8Array }[] {
  return (keys() ?? [clusterId]).map((secret) => {
    const derived = createHash("sha512").update(`cfs membership of ${secret}`).digest();
    return { id: derived.readUInt32LE(32), bytes: derived.subarray(0, 32) };
  });
}

function followKeys({ keys: ring }: SwimAgent, options: MembersOptions): void {
  const keys = gossipKeys(options);
  for (const key of keys) ring.install(key);
  ring.use(keys[0]?.id ?? ring.activeId);
  for (const id of ring.ids) if (keys.every((key) => key.id !== id)) ring.remove(id);
}

export class Members {
  readonly #parts: MembersParts;
  readonly #options: MembersOptions;
  readonly #network: UdpNetwork;
  readonly #rotations: Periodic;
  readonly #lookups: Periodic;
  readonly #deaths: CheckedDeaths;
  /** The ids of the nodes that the agent takes for alive. */
  readonly #living = new Set<string>();
  /** Null until the own name has resolved. */
  #own: { readonly agent: SwimAgent; readonly address: string } | null = null;
  /** Of the earlier agents. Nodes that are all joining would never declare those dead. */
  #earlierAddresses: readonly string[] = [];
  /** The addresses of all other nodes at the last look. */
  #seeds: ReturnType<Seeds> = new Map();
  /** The agent has stopped, so the next look begins another one. */
  #hasGivenUp = false;
  #isClosed = false;

  private constructor(parts: MembersParts, options: MembersOptions, network: UdpNetwork) {
    this.#parts = parts;
    this.#options = options;
    this.#network = network;
    this.#deaths = new CheckedDeaths(parts);
    let followed: string | null = null;
    this.#rotations = new Periodic(parts, { intervalMs: followKeysMs, failure: "the keys of the gossip were not updated" }, async () => {
      const secrets = JSON.stringify(options.keys());
      if (secrets !== followed && this.#own !== null) followKeys(this.#own.agent, options);
      followed = secrets;
    });
    const often = { intervalMs: followNamesMs, failure: "the names of nodes were not looked up" };
    this.#lookups = new Periodic(parts, often, () => this.#followNames());
  }

  static async open(parts: MembersParts, options: MembersOptions): Promise<Members> {
    const members = new Members(parts, options, await UdpNetwork.open(options.listen, parts.logger));
    members.#rotations.start();
    members.#lookups.start(0);
    return members;
  }

  /** Empty for a name that is unknown now, such as that of a lost host. */
  async #numeric(address: string): Promise<string[]> {
    const { host, port } = addressOf(address);
    const family = isIPv4(this.#options.listen.host) ? 4 : 0;
    const { resolve = async (name) => (await lookup(name, { all: true, family })).map((one) => one.address) } = this.#parts;
    try {
      return (isIP(host) === 0 ? await resolve(host) : [host]).map((one) => formatAddress({ host: one, port }));
    } catch (reason) {
      this.#parts.logger.debug("the name of a node has no address", { host, reason: CfsError.from(reason).message });
      return [];
    }
  }

  async #followNames(): Promise<void> {
    const { random, logger } = this.#parts;
    const found = await this.#numeric(this.#options.address);
    if (this.#isClosed) return;
    const [address] = found;
    const isNew = address !== undefined && (this.#hasGivenUp || !found.includes(this.#own?.address ?? ""));
    if (isNew) this.#begin(address);
    const before = this.#seeds;
    this.#seeds = this.#options.seeds();
    const hasMoved = [...this.#seeds].some(([id, seed]) => !this.#living.has(id) && (before.get(id) ?? seed) !== seed);
    const missing = [...this.#seeds].flatMap(([id, seed]) => (this.#living.has(id) ? [] : [seed]));
    const { numbers = [], names = [] } = Object.groupBy(missing, (seed) => (isIP(addressOf(seed).host) === 0 ? "names" : "numbers"));
    // The agent itself goes on asking the addresses that it has.
    if (this.#own === null || this.#hasGivenUp || (!isNew && !hasMoved && names.length === 0)) return;
    const first = Math.floor(random.next() * names.length);
    const some = [...names.slice(first), ...names.slice(0, first)].slice(0, lookupsMax);
    const seeds = [...numbers, ...(await Promise.all(some.map((name) => this.#numeric(name)))).flat()];
    this.#own.agent.join(seeds, { timeoutMs: joinTimeoutMs }).catch((reason: unknown) => {
      // It goes on asking.
      logger[isNew ? "info" : "debug"]("no other node has answered about who is alive", { reason: CfsError.from(reason).message });
    });
  }

  /** To the others, a new agent is a node that has restarted at this address. */
  #begin(address: string): void {
    const { clock, random, logger } = this.#parts;
    const { clusterId, nodeId } = this.#options;
    this.#own?.agent.close();
    this.#living.clear();
    this.#hasGivenUp = false;
    const agent = new SwimAgent(
      { clock, random, network: this.#network, aead: nodeAead, hash: nodeHash, logger },
      {
        name: nodeId,
        address,
        earlierAddresses: this.#earlierAddresses,
        clusterId,
        keys: gossipKeys(this.#options),
        metadata: noMetadata,
        swim,
      },
    );
    this.#earlierAddresses = [address, ...this.#earlierAddresses].slice(0, earlierAddressesMax);
    agent.onEvent((event) => {
      if (event.type === "nameConflict" && event.isFinal) this.#hasGivenUp = true;
      if (event.type === "joined" || event.type === "refuted") this.#note(event.member.name, true);
      if (event.type === "failed" || event.type === "left") this.#note(event.member.name, false);
      if (event.type === "reaped") this.#deaths.forget(event.member.name);
    });
    agent.start();
    this.#own = { agent, address };
  }

  #note(nodeId: string, isAlive: boolean): void {
    if (isAlive) this.#living.add(nodeId);
    else this.#living.delete(nodeId);
    this.#deaths.note(nodeId, isAlive);
  }

  /** At once: the others notice that this node is gone, or hear it from its streams. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#own?.agent.close();
    const lookups = waitAtMost(this.#parts.clock, lookupCloseMs, this.#lookups.close());
    await Promise.all([lookups, this.#rotations.close(), this.#deaths.close()]);
    await this.#network.close();
  }
}
