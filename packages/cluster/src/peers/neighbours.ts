/**
 * This node among the others: it keeps streams to them, and sees to it that the tables of
 * the cluster say who and where it is.
 *
 * A node that nobody reaches counts as down for the Raft groups: those that sleep wake up, and
 * payloads go elsewhere. That is a hint; nothing is decided by it.
 */
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { smallClusterNodesMax } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import type { PeerId } from "@cfs/replication";
import type { Members, Seeds } from "../members.ts";
import { isEntered } from "../node-book.ts";
import type { NodeCard } from "../node-book.ts";
import { metadataNodes, metadataNodesMax } from "../replicas/replica-plan.ts";
import { FailedNodes } from "./failed-nodes.ts";
import type { PeerLinks } from "./peer-links.ts";

export interface NeighboursParts {
  readonly replicas: Pick<Replicas, "driver" | "heldGroups" | "inMaintenance" | "leader" | "map" | "self" | "succeed" | "voters">;
  readonly links: PeerLinks;
  readonly clock: Clock;
  readonly logger: Logger;
  /** What this node says about itself now. */
  readonly card: () => NodeCard;
  /** Has the coordinator enter it in the tables. */
  readonly enter: (card: NodeCard) => Promise<void>;
  /** Begins to find out who is alive, by asking these nodes first. */
  readonly openMembers: (seeds: Seeds, onMember: (nodeId: string, isAlive: boolean) => void) => Promise<Pick<Members, "close">>;
  /** `why` continues "server 2 …". */
  readonly onDown: (node: number, why: string) => void;
  /** The addresses of all nodes have changed. */
  readonly onAddresses: (addresses: readonly string[]) => void;
}

const whyBySource = { stream: "has lost its connection", membership: "does not answer probes", checkup: "cannot work" } as const;
const lookMs = 500;
const looksPerMark = 4;

export class Neighbours {
  readonly failed: FailedNodes;
  readonly #parts: NeighboursParts;
  readonly #looks: Periodic;
  /** As the tables said last. */
  readonly #addresses: Map<PeerId, string> = new Map();
  /** Why a node counts as down: one reason is enough. */
  readonly #down: Map<PeerId, Set<string>> = new Map();
  readonly #downSinceMs: Map<PeerId, number> = new Map();
  /** By id. Membership may know a node before the tables do. */
  readonly #alive: Map<string, boolean> = new Map();
  #members: Pick<Members, "close"> | null = null;
  #hasOpened = false;
  /** Names the facts for which the streams were opened. */
  #connectedFor = "";
  #problem = "";
  #lookCount = 0;

  constructor(parts: NeighboursParts) {
    const { links, replicas } = parts;
    this.#parts = parts;
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "looking at the table of nodes failed" }, () => this.#look());
    this.failed = new FailedNodes({
      isUp: (node) => this.isUp(node),
      isCurrent: (node) => links.isCurrent(node),
      downMs: (node) => this.downMs(node),
      onChange: (failed) => {
        replicas.driver.standings.setFailed(failed);
        this.#reportFailed();
      },
      logger: parts.logger,
    });
    links.events = {
      onEarlierRelease: () => replicas.driver.standings.trust(),
      onDamaged: (peer, why) => this.failed.declare(peer, why),
      onFailedNodes: (from, nodes) => {
        for (const node of nodes) if (!this.isUp(node)) this.failed.declare(node, `counts as failed on server ${from}`);
      },
      isRemoved: (peer) => replicas.map?.nodes[peer - 1]?.state === "removed",
      onBatch: (from, batch) => replicas.driver.receive(from, batch),
      onLink: (peer, isUp) => this.note(peer, "stream", isUp),
    };
  }

  start(): void {
    this.#looks.start(0);
  }

  /** Something was learned about a node; `source` says by what. */
  note(peer: PeerId, source: keyof typeof whyBySource, isUp: boolean): void {
    if (source === "membership") this.#parts.links.setDead(peer, !isUp && this.#isLarge);
    const reasons = this.#down.get(peer) ?? new Set();
    const wasUp = reasons.size === 0;
    if (isUp) reasons.delete(source);
    else reasons.add(source);
    this.#down.set(peer, reasons);
    if (wasUp === (reasons.size === 0)) return;
    this.#parts.logger.info(isUp ? "a node is up" : "a node is down", { node: peer, source });
    const { replicas } = this.#parts;
    replicas.driver.setPeerUp(peer, isUp);
    if (isUp) this.#downSinceMs.delete(peer);
    else {
      this.#downSinceMs.set(peer, this.#parts.clock.monotonicMs());
      this.#parts.onDown(peer, whyBySource[source]);
    }
    this.failed.look([]);
    if (isUp || peer !== replicas.leader) return;
    const costOf = (node: number): number => Number(replicas.inMaintenance.includes(node));
    const heirs = replicas.voters.filter((node) => this.isUp(node)).toSorted((one, other) => costOf(one) - costOf(other) || one - other);
    replicas.succeed(Math.max(0, heirs.indexOf(replicas.self)), () => this.isUp(peer));
  }

  isUp(peer: PeerId): boolean {
    return peer === this.#parts.replicas.self || this.#down.get(peer)?.size === 0;
  }

  /** It is up, or only a checkup speaks against that. */
  isReachable(peer: PeerId): boolean {
    const reasons = this.#down.get(peer);
    // The stream to a node that loses packets breaks again and again.
    return this.isUp(peer) || (reasons?.has("checkup") === true && !reasons.has("membership"));
  }

  /** For how long the node has been down; 0 while it is up. */
  downMs(peer: PeerId): number {
    const sinceMs = this.#downSinceMs.get(peer);
    return sinceMs === undefined ? 0 : this.#parts.clock.monotonicMs() - sinceMs;
  }

  async #look(): Promise<void> {
    this.#connect();
    this.failed.look(this.#downSinceMs.keys());
    if (++this.#lookCount % looksPerMark === 0) {
      this.#parts.links.reportMark(() => this.#witnesses());
      this.#reportFailed();
    }
    await this.#enter();
    await this.#openMembers();
  }

  /** A removed node is down for ever, and matters only while it still has a vote. */
  #reportFailed(): void {
    const { links, replicas } = this.#parts;
    const isMember = (node: PeerId): boolean => replicas.map?.nodes[node - 1]?.state !== "removed" || replicas.voters.includes(node);
    if ([...this.failed.all].some(isMember)) links.reportFailed(this.failed.all, this.#witnesses());
  }

  get #isLarge(): boolean {
    return this.#addresses.size > smallClusterNodesMax;
  }

  /**
   * They get the marks of this node. Only nodes that vote with it could form a majority with it.
   */
  #witnesses(): Iterable<PeerId> {
    const { replicas, links } = this.#parts;
    if (!this.#isLarge) return links.peers;
    const partners = replicas.heldGroups.flatMap((group) => {
      const { voters, votersOutgoing } = replicas.driver.status(group).configuration;
      const all = [...voters, ...votersOutgoing];
      return all.includes(replicas.self) ? all : [];
    });
    return new Set(partners.length > 1 ? partners : replicas.voters);
  }

  async #enter(): Promise<void> {
    const { replicas, logger, card, enter } = this.#parts;
    const { map } = replicas;
    const own = card();
    if (map !== null && isEntered(map, own)) return;
    try {
      await enter(own);
      this.#problem = "";
    } catch (reason) {
      const { message } = CfsError.from(reason);
      // It is tried again soon, and the log has each reason once.
      if (message !== this.#problem) logger.info("the other nodes do not know this one as it is now", { reason: message });
      this.#problem = message;
    }
  }

  #connect(): void {
    const { replicas, links, onAddresses } = this.#parts;
    const { map, voters, self } = replicas;
    const { nodes = [], mapEpoch = -1 } = map ?? {};
    const needsAll = nodes.length <= metadataNodesMax || voters.includes(self) || replicas.heldGroups.length > 1;
    const facts = [mapEpoch, needsAll, voters].join();
    if (facts === this.#connectedFor) return;
    this.#connectedFor = facts;
    // Payloads go to other nodes, so that no commit waits when one of these stops.
    for (const node of replicas.inMaintenance) replicas.driver.ranks.noteLate(node);
    // Two nodes that only store fragments have nothing to say to each other.
    const needed = new Set([...voters, ...metadataNodes(nodes, () => false, metadataNodesMax)]);
    let hasChanged = false;
    for (const { id, number, address, state } of nodes) {
      const now = state !== "removed" ? address : "";
      if (now !== "" && links.addressOf(number) === null && (needsAll || needed.has(number))) links.connect(number, now);
      if ((this.#addresses.get(number) ?? "") === now) continue;
      hasChanged = true;
      if (now === "") this.#addresses.delete(number);
      else this.#addresses.set(number, now);
      if (number === replicas.self) continue;
      if (this.#alive.get(id) === true) this.note(number, "membership", true);
      if (now === "") links.disconnect(number);
      else if (links.addressOf(number) !== null) links.connect(number, now);
    }
    if (hasChanged) onAddresses([...this.#addresses.values()]);
  }

  /** Where there are several nodes, membership says who is alive. */
  async #openMembers(): Promise<void> {
    const { replicas, openMembers, logger } = this.#parts;
    if (this.#hasOpened) return;
    const seeds: Seeds = () => {
      const others = (replicas.map?.nodes ?? []).filter(({ number }) => number !== replicas.self && this.#addresses.has(number));
      return new Map(others.map(({ id, address }) => [id, address]));
    };
    if (seeds().size === 0) return;
    this.#hasOpened = true;
    const onMember = (nodeId: string, isAlive: boolean): void => {
      this.#alive.set(nodeId, isAlive);
      const node = replicas.map?.nodes.find(({ id }) => id === nodeId);
      if (node !== undefined && node.number !== replicas.self) this.note(node.number, "membership", isAlive);
    };
    try {
      this.#members = await openMembers(seeds, onMember);
    } catch (reason) {
      logger.warn("nodes that hang will be noticed late", { reason: CfsError.from(reason).message });
    }
  }

  async close(): Promise<void> {
    await this.#looks.close();
    await this.#members?.close();
  }
}
