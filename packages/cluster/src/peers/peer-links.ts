/**
 * One stream to each other node, for what the Raft groups of this node say to theirs.
 *
 * Raft expects that messages are lost, and sends again what matters. So nothing waits here: what a
 * node does not take in time is dropped.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { rulesWithHold } from "@cfs/namespace";
import type { AppendsLink, NativeAppends } from "@cfs/native";
import { decodePeerBatch, isAboutForgetting } from "@cfs/replication";
import type { PeerId, PeerItem, Peers } from "@cfs/replication";
import type { Connection, PayloadPool, Transport } from "@cfs/rpc";
import { decodeFailedNodes, encodeFailedNodes, isFailedNodesFrame } from "./failed-nodes-format.ts";
import { damageRefusal } from "./failed-nodes.ts";
import { isMarkFrame } from "./journal-mark-format.ts";
import type { JournalMarks } from "./journal-marks.ts";
import { framesOf } from "./peer-frames.ts";
import { PeerLink } from "./peer-link.ts";
import { decodePeerHello, decodePeerWelcome, encodePeerHello, encodePeerWelcome, impliedRelease } from "./peer-hello-format.ts";
import { refusalOfPeer } from "../earlier-servers.ts";
import type { PeerHello, PeerWelcome } from "./peer-hello-format.ts";

export interface PeerLinksParts {
  readonly transport: Pick<Transport, "connect">;
  /** Takes back the memory of received payloads. */
  readonly pool: Pick<PayloadPool, "release">;
  readonly marks: JournalMarks;
  /** Of this program. Without it, no node sends a welcome, and all run this release. */
  readonly release?: string;
  /** This node runs with --hold-upgrade. Default: false. */
  readonly holdsUpgrade?: boolean | undefined;
  /** It is closed with the links. Without it, all appends go to `onBatch`. */
  readonly appends?: NativeAppends | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface PeerEvents {
  onBatch(from: PeerId, batch: readonly PeerItem[]): void;
  /** A stream to the node was opened, or broke. */
  onLink(peer: PeerId, isUp: boolean): void;
  /** Nothing counts that such a node says on a new stream. */
  isRemoved?(peer: PeerId): boolean;
  /** A node has answered whose release knows no unsure voters. */
  onEarlierRelease?(): void;
  /** Its drives are damaged or old. `why` continues "server 2 …". */
  onDamaged?(peer: PeerId, why: string): void;
  /** The sender counts these nodes as failed. */
  onFailedNodes?(from: PeerId, nodes: readonly PeerId[]): void;
}

/** No node has this number. */
const ignored: PeerId = -1;

const isForAnyRelease = (item: PeerItem): boolean => item.type !== "raft" || !isAboutForgetting(item.message);

export class PeerLinks implements Peers {
  readonly #parts: PeerLinksParts;
  readonly #self: () => PeerHello;
  readonly #links: Map<PeerId, PeerLink> = new Map();
  /** The hello of each stream is null until it has come. */
  readonly #incoming: Map<Connection, PeerHello | null> = new Map();
  /**
   * The nodes at whose address another node has said hello, such as a host that has joined anew.
   */
  readonly #displaced: Set<PeerId> = new Set();
  /** They outlast the streams: a forgotten server may be down too. */
  readonly #releases: Map<PeerId, string> = new Map();
  /** Their last welcome has said that they hold upgrades. */
  readonly #holding: Set<PeerId> = new Set();
  /** Their last marks have shown that they do not run on old drives. */
  readonly #current: Set<PeerId> = new Set();
  #reportedIndex = 0;
  #isClosed = false;
  /** A node of too old a release has connected. Nothing counts that it says. */
  onOutdated: (refusal: CfsError) => void = () => undefined;
  events: PeerEvents = { onBatch: () => undefined, onLink: () => undefined };

  /** `self`: what this node says about itself. */
  constructor(parts: PeerLinksParts, self: () => PeerHello) {
    this.#parts = parts;
    this.#self = self;
  }

  get appends(): NativeAppends | undefined {
    return this.#parts.appends;
  }

  /** Connects to the node, or goes on at its new address. */
  connect(peer: PeerId, address: string): void {
    const before = this.#links.get(peer);
    if (before?.address === address || peer === this.#self().number) return;
    if (before !== undefined) this.#retire(before);
    const greeting = (): Uint8Array[] => [encodePeerHello(this.#self()), this.#parts.marks.frameFor(peer)];
    const onLink = (isUp: boolean): void => this.events.onLink(peer, isUp && !this.isDisplaced(peer));
    const onAnswer = (bytes: Uint8Array, isFirst: boolean): void => this.#answered(peer, link, bytes, isFirst);
    const onRefused = ({ text }: CfsError): void => {
      if (text.includes(damageRefusal(peer).text)) this.events.onDamaged?.(peer, "has found damage");
    };
    const link = new PeerLink(this.#parts, { address, greeting, onAnswer, onLink, onRefused });
    this.#links.set(peer, link);
    this.#findDisplaced();
  }

  /**
   * The welcome, and then the replies of native code. Without the first an upgrade waits, and Raft
   * repeats the others. So a wrong frame does not cost the stream.
   */
  #answered(peer: PeerId, link: PeerLink, bytes: Uint8Array, isFirst: boolean): void {
    if (this.#isClosed || this.isDisplaced(peer)) return;
    try {
      if (isFirst) this.#welcomed(peer, link, decodePeerWelcome(bytes));
      else if (this.#current.has(peer) && !this.#parts.marks.areDrivesOld) this.events.onBatch(peer, decodePeerBatch(Buffer.from(bytes)));
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      this.#parts.logger.warn("a node has sent an unreadable answer", { node: peer, reason: reason.message });
    }
  }

  #welcomed(peer: PeerId, link: PeerLink, { release, holdsUpgrade, knowsUnsure }: PeerWelcome): void {
    link.knowsUnsure = knowsUnsure;
    if (!knowsUnsure) this.events.onEarlierRelease?.();
    this.#releases.set(peer, release);
    link.allowsUpgrade = holdsUpgrade === false;
    if (holdsUpgrade === true) this.#holding.add(peer);
    else this.#holding.delete(peer);
  }

  /** Whether the node ran with --hold-upgrade when this one met it last. */
  holdsUpgrade(peer: PeerId): boolean {
    return peer === this.#self().number ? this.#parts.holdsUpgrade === true : this.#holding.has(peer);
  }

  /**
   * False only if neither this node nor any of these holds an upgrade. A hello comes on another
   * stream than the welcome and can overtake it, so a node holds until it has said otherwise.
   */
  mayHoldUpgrade(peers: readonly PeerId[]): boolean {
    const self = this.#self().number;
    const mayHold = (peer: PeerId): boolean => this.#links.get(peer)?.allowsUpgrade !== true && this.rulesVersionOf(peer) >= rulesWithHold;
    return this.holdsUpgrade(self) || peers.some((peer) => peer !== self && mayHold(peer));
  }

  /** The release of cfs that the node ran last; empty if this process has never met it. */
  releaseOf(peer: PeerId): string {
    return (peer === this.#self().number ? this.#parts.release : this.#releases.get(peer)) ?? "";
  }

  /** The stream to the node has not ended. The node may hang all the same. */
  isOpen(peer: PeerId): boolean {
    return this.#links.get(peer)?.isOpen === true && !this.isDisplaced(peer);
  }

  /** A node with a stream of its own is never displaced, so a wrong --advertise harms no other. */
  #findDisplaced(): void {
    const hellos = [...this.#incoming.values(), this.#self()].filter((hello) => hello !== null);
    const [heard, taken] = [new Set(hellos.map(({ number }) => number)), new Set(hellos.map(({ address }) => address))];
    for (const [peer, link] of this.#links) {
      const isDisplaced = !heard.has(peer) && taken.has(link.address);
      if (isDisplaced === this.isDisplaced(peer)) continue;
      if (isDisplaced) this.#displaced.add(peer);
      else this.#displaced.delete(peer);
      if (link.isOpen) this.events.onLink(peer, !isDisplaced);
    }
  }

  /** A stream to such a node reaches another one. It counts as down until it says hello itself. */
  isDisplaced(peer: PeerId): boolean {
    return this.#displaced.has(peer);
  }

  /** The node is not part of the cluster any more. */
  disconnect(peer: PeerId): void {
    const link = this.#links.get(peer);
    this.#links.delete(peer);
    this.#displaced.delete(peer);
    if (link !== undefined) this.#retire(link);
  }

  /** A dead node is rarely tried. Its hello ends the pause too. */
  setDead(peer: PeerId, isDead: boolean): void {
    const link = this.#links.get(peer);
    if (link === undefined || link.isDead === isDead) return;
    link.isDead = isDead;
    if (!isDead) link.retryNow();
  }

  #retire(link: PeerLink): void {
    this.#quietly(link.close());
  }

  get peers(): readonly PeerId[] {
    return [...this.#links.keys()];
  }

  /** Where the node was reached last; null where it is not known. */
  addressOf(peer: PeerId): string | null {
    return this.#links.get(peer)?.address ?? null;
  }

  /** The address that the node names on its own stream; null while it has none. */
  heardAt(peer: PeerId): string | null {
    return [...this.#incoming.values(), this.#self()].findLast((hello) => hello?.number === peer)?.address ?? null;
  }

  /** Returns the newest rules that a node knows, or 0 while the node is not connected. */
  rulesVersionOf(peer: PeerId): number {
    return [...this.#incoming.values(), this.#self()].findLast((hello) => hello?.number === peer)?.rulesVersion ?? 0;
  }

  send(to: PeerId, batch: readonly PeerItem[]): void {
    if (!this.isDisplaced(to) && !this.#parts.marks.areDrivesOld)
      this.#links.get(to)?.send(() => framesOf(this.#knowsUnsure(to) ? batch : batch.filter(isForAnyRelease)));
  }

  /** An earlier release would close the stream. Until its welcome has come, any node may be one. */
  #knowsUnsure(peer: PeerId): boolean {
    return this.#parts.release === undefined || this.#links.get(peer)?.knowsUnsure === true;
  }

  reportFailed(nodes: ReadonlySet<PeerId>, receivers: Iterable<PeerId>): void {
    for (const peer of receivers) {
      if (this.#knowsUnsure(peer)) this.#links.get(peer)?.send(() => [{ head: encodeFailedNodes(nodes), payload: [] }]);
    }
  }

  /** Its last marks have shown that it does not run on old drives. */
  isCurrent(peer: PeerId): boolean {
    return this.#current.has(peer);
  }

  /** Reports how far the journal is, if it has grown. Default: to all nodes. */
  reportMark(witnesses: () => Iterable<PeerId> = () => this.peers): void {
    const { marks } = this.#parts;
    if (marks.index === this.#reportedIndex) return;
    this.#reportedIndex = marks.index;
    for (const peer of witnesses()) this.#links.get(peer)?.send(() => [{ head: marks.frameFor(peer), payload: [] }]);
  }

  /** A stream from another node. */
  accept(connection: Connection): void {
    const { marks } = this.#parts;
    let from: PeerId | null = null;
    let isCurrent = false;
    const tap = this.#tap(connection);
    this.#incoming.set(connection, null);
    connection.onClosed = () => this.#incoming.delete(connection);
    connection.onFrames = (frames) => {
      try {
        for (const { head, payload } of frames) {
          const bytes = payload.length === 0 ? head : payload;
          if (this.#isClosed || from === ignored) continue;
          if (from === null) from = this.#greeted(connection, decodePeerHello(bytes));
          else if (isMarkFrame(bytes)) isCurrent = this.#marked(from, bytes, tap);
          else if (!isCurrent || marks.areDrivesOld) continue;
          else if (isFailedNodesFrame(bytes)) this.events.onFailedNodes?.(from, decodeFailedNodes(bytes));
          else this.events.onBatch(from, decodePeerBatch(bytes));
        }
      } catch (reason) {
        const error = CfsError.from(reason);
        if (error.code !== "CORRUPT" && error.code !== "INVALID") throw reason;
        this.#parts.logger.warn("closing the stream of another node", { peer: connection.peer, from: from ?? 0, reason: error.message });
        this.#quietly(connection.close());
      } finally {
        for (const { payload } of frames) if (payload.length > 0) this.#parts.pool.release(payload);
      }
    };
  }

  #tap(connection: Connection): AppendsLink | undefined {
    const { appends, release, logger } = this.#parts;
    // The other node takes the first answer for the welcome.
    const tap = release === undefined ? undefined : appends?.link();
    try {
      if (tap !== undefined) connection.handOver?.(tap);
    } catch (reason) {
      logger.warn("appends take the slower way through the event loop", { peer: connection.peer, reason: String(reason) });
    }
    return tap;
  }

  /** Returns whether the batches behind this mark count. */
  #marked(from: PeerId, frame: Uint8Array, tap: AppendsLink | undefined): boolean {
    const { marks, appends } = this.#parts;
    const isCurrent = marks.take(from, frame);
    if (isCurrent) this.#current.add(from);
    else this.#current.delete(from);
    if (!isCurrent) this.events.onDamaged?.(from, "has lost writes");
    tap?.trust(isCurrent ? from : 0);
    if (marks.areDrivesOld) appends?.close();
    return isCurrent;
  }

  #greeted(connection: Connection, hello: PeerHello): PeerId {
    const { clusterId, number, address } = hello;
    const { clusterId: own } = this.#self();
    if (clusterId !== own)
      throw new CfsError("INVALID", `node ${number} at ${address} belongs to cluster ${clusterId}, and this node to ${own}`);
    if (this.events.isRemoved?.(number) === true) return ignored;
    const implied = impliedRelease(hello);
    if (implied !== null) this.#releases.set(number, implied);
    const refusal = refusalOfPeer(hello);
    if (refusal !== null) {
      this.onOutdated(refusal);
      return ignored;
    }
    this.#incoming.set(connection, hello);
    this.#welcome(connection);
    this.connect(number, address);
    this.#links.get(number)?.retryNow();
    this.#findDisplaced();
    return number;
  }

  #welcome(connection: Connection): void {
    const { release, holdsUpgrade = false, logger } = this.#parts;
    try {
      if (release !== undefined) connection.send({ head: encodePeerWelcome(release, holdsUpgrade), payload: [] });
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      logger.debug("the stream of another node has ended before its welcome", { reason: reason.message });
    }
  }

  #quietly(closing: Promise<void>): void {
    closing.catch((reason: unknown) => {
      this.#parts.logger.warn("closing a stream between nodes failed", { reason: CfsError.from(reason).message });
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.appends?.close();
    await Promise.all([...this.#links.values()].map((link) => link.close()));
    await Promise.all([...this.#incoming.keys()].map((connection) => connection.close()));
  }
}
