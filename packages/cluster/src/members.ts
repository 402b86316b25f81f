/**
 * Which nodes are alive, by SWIM (docs/internals/membership.md). It finds nodes that hang or whose
 * cable is cut: their streams look open for a while.
 */
import { createHash } from "node:crypto";
import { lookup } from "node:dns/promises";
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { nodeAead, nodeHash, noMetadata, SwimAgent } from "@cfs/membership";
import { addressOf, addressText } from "@cfs/rpc";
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
}

export interface MembersOptions {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly listen: Address;
  /** HOST:PORT, where others reach this node. */
  readonly address: string;
  /** Of other nodes. */
  readonly seeds: readonly string[];
  /** The secrets of the cluster at the moment; the first one seals. Null without certificates. */
  readonly keys: () => readonly string[] | null;
}

const joinTimeoutMs = 30_000;
const followKeysMs = 250;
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

/** Packets name their sender by its number address, so a name is looked up once. */
async function numeric(address: string): Promise<string> {
  const { host, port } = addressOf(address);
  return addressText({ host: (await lookup(host)).address, port });
}

export class Members {
  readonly #agent: SwimAgent;
  readonly #network: UdpNetwork;
  readonly #rotations: Periodic;
  readonly #deaths: CheckedDeaths;

  private constructor(agent: SwimAgent, network: UdpNetwork, rotations: Periodic, deaths: CheckedDeaths) {
    this.#deaths = deaths;
    this.#rotations = rotations;
    this.#agent = agent;
    this.#network = network;
  }

  static async open({ clock, random, logger, onMember, probe }: MembersParts, options: MembersOptions): Promise<Members> {
    const { clusterId, nodeId, listen } = options;
    const address = await numeric(options.address);
    // The name of a lost host may be gone. That node finds the others when it is back.
    const seeds = (await Promise.allSettled(options.seeds.map(numeric))).flatMap((one) => (one.status === "fulfilled" ? one.value : []));
    const network = await UdpNetwork.open(listen, logger);
    const agent = new SwimAgent(
      { clock, random, network, aead: nodeAead, hash: nodeHash, logger },
      { name: nodeId, address, clusterId, keys: gossipKeys(options), metadata: noMetadata, swim },
    );
    const deaths = new CheckedDeaths({ clock, logger, onMember, probe });
    agent.onEvent((event) => {
      if (event.type === "joined" || event.type === "refuted") deaths.note(event.member.name, true);
      if (event.type === "failed" || event.type === "left") deaths.note(event.member.name, false);
      if (event.type === "reaped") deaths.forget(event.member.name);
    });
    agent.start();
    agent.join(seeds, { timeoutMs: joinTimeoutMs }).catch((reason: unknown) => {
      // It goes on asking.
      logger.info("no other node has answered about who is alive", { reason: CfsError.from(reason).message });
    });
    const often = { intervalMs: followKeysMs, failure: "the keys of the gossip were not updated" };
    let followed: string | null = null;
    const rotations = new Periodic({ clock, logger }, often, async () => {
      const secrets = JSON.stringify(options.keys());
      if (secrets !== followed) followKeys(agent, options);
      followed = secrets;
    });
    rotations.start();
    return new Members(agent, network, rotations, deaths);
  }

  /** At once: the others notice that this node is gone, or hear it from its streams. */
  async close(): Promise<void> {
    this.#agent.close();
    await Promise.all([this.#rotations.close(), this.#deaths.close()]);
    await this.#network.close();
  }
}
