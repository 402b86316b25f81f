/**
 * The other nodes of the cluster, as far as the serving node stores segments on their drives.
 *
 * It follows the table of drives: what stands there for another node is in the store of segments,
 * also while that node does not answer.
 */
import { patient, waitAtMost } from "@cfs/core";
import type { DriveRecord } from "@cfs/namespace";
import type { Connection } from "@cfs/rpc";
import type { DrivePresence, SegmentStore } from "@cfs/storage";
import type { DriveRoom } from "../space/capacity.ts";
import type { NodeLinkOptions } from "./node-link.ts";
import type { RemoteDrive } from "./remote-drive.ts";
import { RemoteNode } from "./remote-node.ts";
import type { RemoteNodeParts } from "./remote-node.ts";
import { RemotePayloads } from "./remote-payloads.ts";

export interface OtherNodesParts extends Omit<RemoteNodeParts, "connect"> {
  /** Opens a "Drives" stream to a node. */
  readonly connect: (node: number, signal: AbortSignal) => Promise<Connection>;
  /** For how long a node has been down. Its grace time does not begin again with each epoch. */
  readonly downMs?: ((node: number) => number) | undefined;
  readonly segments: Pick<SegmentStore, "addDrive" | "removeDrive">;
}

export interface OtherNodesOptions extends Omit<NodeLinkOptions, "node"> {
  /** This node. */
  readonly node: number;
  /**
   * After so long without an answer the data of a node is stored elsewhere. Default: 10 minutes.
   */
  readonly graceMs?: number;
}

const stragglerMs = 250;
/** The next roster may wait for a new drive, whose node can stand still. */
const newDriveMs = 500;

export class OtherNodes {
  readonly #parts: OtherNodesParts;
  readonly #options: OtherNodesOptions;
  readonly #nodes: Map<number, RemoteNode> = new Map();
  readonly payloads: RemotePayloads;
  /** The table was seen once: what comes from now on is new. */
  #isFollowing = false;
  #isClosed = false;
  /** Hears of a drive that can or cannot be used any more. */
  onPresence: ((drive: RemoteDrive, before: DrivePresence) => void) | null = null;
  /** Hears of a node that has stopped answering, once for each of its drives. */
  onAway: ((node: number) => void) | null = null;

  constructor(parts: OtherNodesParts, options: OtherNodesOptions) {
    this.#parts = parts;
    this.#options = options;
    const links = (): readonly RemoteNode["link"][] => [...this.#nodes.values()].map(({ link }) => link);
    this.payloads = new RemotePayloads({ links, crc32c: parts.crc32c });
  }

  /** A node does not answer, and its grace time is not over. */
  get isAnyAway(): boolean {
    for (const node of this.#nodes.keys()) if (this.isAway(node)) return true;
    return false;
  }

  isAway(node: number): boolean {
    const other = this.#nodes.get(node);
    return other !== undefined && !other.link.isOpen && other.drives.some(({ presence }) => presence === "away");
  }

  isGivenUp(node: number): boolean {
    return this.#nodes.get(node)?.isGivenUp === true;
  }

  /** Membership or a roster misses the node. */
  doubt(node: number): void {
    this.#nodes.get(node)?.link.doubt();
  }

  /** Fails all requests to the node at once. */
  drop(node: number, why: string): void {
    this.#nodes.get(node)?.link.drop(why);
  }

  get list(): readonly RemoteNode[] {
    return [...this.#nodes.values()];
  }

  /**
   * To be called with the table of drives as it is now. Resolves when new nodes have answered, or
   * could not be reached soon.
   */
  async follow(table: readonly DriveRecord[]): Promise<void> {
    if (this.#isClosed) return;
    const opening: Promise<void>[] = [];
    for (const record of table) {
      if (record.node === this.#options.node) continue;
      if (record.state === "removed") {
        this.#remove(record);
        continue;
      }
      const { node, isNew } = this.#nodeOf(record.node);
      if (isNew) opening.push(node.open());
      const isKnown = node.drives.some(({ driveId }) => driveId === record.id);
      if (isKnown) continue;
      this.#parts.segments.addDrive(node.add(record, this.#isFollowing));
      if (node.link.isOpen) opening.push(node.link.refresh());
    }
    const isStart = !this.#isFollowing;
    this.#isFollowing = true;
    for (const node of this.list.filter(({ drives }) => drives.length === 0)) {
      this.#nodes.delete(node.node);
      opening.push(node.close());
    }
    if (isStart) await this.#waitForMost(opening);
    else if (opening.length > 0) await waitAtMost(patient(this.#parts.clock), newDriveMs, Promise.all(opening));
  }

  /** A fail-over does not wait for the node that has caused it. */
  async #waitForMost(opening: readonly Promise<void>[]): Promise<void> {
    const most = Promise.withResolvers<void>();
    let [triedCount, areMostOpen] = [0, false];
    const count = (): void => {
      if (areMostOpen || 2 * ++triedCount < opening.length) return;
      areMostOpen = 2 * this.list.filter(({ link }) => link.isOpen).length >= opening.length;
      if (areMostOpen) most.resolve();
    };
    const all = Promise.all(opening.map((one) => one.then(count)));
    await Promise.race([all, most.promise]);
    await waitAtMost(this.#parts.clock, stragglerMs, all);
  }

  #remove({ node, id, index }: DriveRecord): void {
    const drives = this.#nodes.get(node);
    if (drives?.drives.some(({ driveId }) => driveId === id) !== true) return;
    drives.remove(id);
    this.#parts.segments.removeDrive(index);
  }

  #nodeOf(number: number): { readonly node: RemoteNode; readonly isNew: boolean } {
    const known = this.#nodes.get(number);
    if (known !== undefined) return { node: known, isNew: false };
    const { connect, ...parts } = this.#parts;
    const node = new RemoteNode(
      { ...parts, connect: (signal) => connect(number, signal) },
      { ...this.#options, node: number, downMs: parts.downMs?.(number) ?? 0 },
      (drive, before) => {
        // At the end all drives go away, and the listener would plan all drives anew for each.
        if (this.#isClosed) return;
        if (drive.presence === "away") this.onAway?.(number);
        this.onPresence?.(drive, before);
      },
    );
    this.#nodes.set(number, node);
    return { node, isNew: true };
  }

  /** Space on all their drives. */
  async measure(): Promise<readonly DriveRoom[]> {
    return (await Promise.all(this.list.map((node) => node.measure()))).flat();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.list.map((node) => node.close()));
  }
}
