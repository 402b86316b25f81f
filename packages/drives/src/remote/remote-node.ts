/**
 * Another node as the serving node sees it: which of its drives can be used, and their space.
 *
 * A node that does not answer is away: its drives take no writes, and reads are rebuilt from the
 * others. Only after `graceMs` do they count as lost, and their data is stored elsewhere: most
 * nodes come back soon. A drive that its node does not have in service is lost at once, as one of
 * this node would be.
 */
import { CfsError } from "@cfs/core";
import type { DrivePresence } from "@cfs/storage";
import type { ReportedDrive } from "../service/drives-format.ts";
import type { DriveRoom } from "../space/capacity.ts";
import { NodeLink } from "./node-link.ts";
import type { NodeLinkOptions, NodeLinkParts } from "./node-link.ts";
import { RemoteDrive, replyOf } from "./remote-drive.ts";

export interface RemoteNodeParts extends NodeLinkParts {
  /** The grace time of such a node does not end. */
  readonly isInMaintenance?: (node: number) => boolean;
}

export interface RemoteNodeOptions extends NodeLinkOptions {
  /** Default: 10 minutes. */
  readonly graceMs?: number;
  /** So much of that time has passed already. */
  readonly downMs?: number;
}

export type PresenceListener = (drive: RemoteDrive, before: DrivePresence) => void;

/** Where a drive stands in the table of drives. */
export interface TableEntry {
  readonly index: number;
  readonly id: string;
}

const graceDefaultMs = 10 * 60_000;
const maintenanceLookMs = 1_000;

export class RemoteNode {
  readonly #parts: RemoteNodeParts;
  readonly #options: RemoteNodeOptions;
  readonly #onPresence: PresenceListener;
  readonly link: NodeLink;
  readonly #drives: Map<string, RemoteDrive> = new Map();
  /** In service when the node answered last; null before it did. */
  #served: ReadonlySet<string> | null = null;
  /** Its drives count as lost since it has been away for so long. */
  #isGivenUp = false;
  #isClosed = false;
  /** Null while it answers, and after that time. */
  #cancelGrace: (() => void) | null = null;
  #graceEndsMs = 0;
  #spaces: readonly ReportedDrive[] = [];

  constructor(parts: RemoteNodeParts, options: RemoteNodeOptions, onPresence: PresenceListener) {
    this.#parts = parts;
    this.#options = options;
    this.#onPresence = onPresence;
    this.link = new NodeLink(parts, options, {
      onServing: (driveIds) => this.#serving(new Set(driveIds)),
      onLost: () => this.#away(),
    });
    this.#startGrace(options.downMs);
  }

  get node(): number {
    return this.#options.node;
  }

  /** The node has been away for so long that its data is stored elsewhere. */
  get isGivenUp(): boolean {
    return this.#isGivenUp;
  }

  /** The time until the node is given up; null while it answers, and after that time. */
  get graceLeftMs(): number | null {
    return this.#cancelGrace === null ? null : Math.max(0, this.#graceEndsMs - this.#parts.clock.monotonicMs());
  }

  get drives(): readonly RemoteDrive[] {
    return [...this.#drives.values()];
  }

  /** Resolves when the node has answered, or could not be reached the first time. */
  open(): Promise<void> {
    return this.link.open();
  }

  /** A drive of this node that stands in the table; `isNew`: since a moment ago. */
  add({ index, id }: TableEntry, isNew = false): RemoteDrive {
    const known = this.#drives.get(id);
    if (known !== undefined) return known;
    const { link, node } = this;
    const drive = new RemoteDrive({ link, crc32c: this.#parts.crc32c }, { index, driveId: id, node, isNew });
    this.#drives.set(id, drive);
    this.#update();
    return drive;
  }

  remove(driveId: string): void {
    this.#drives.delete(driveId);
  }

  #presenceOf({ driveId, isNew }: RemoteDrive): DrivePresence {
    if (this.#isGivenUp || this.#served?.has(driveId) === false || (isNew && !this.link.isOpen)) return "lost";
    return this.link.isOpen ? "here" : "away";
  }

  #serving(driveIds: ReadonlySet<string>): void {
    this.#served = driveIds;
    this.#cancelGrace?.();
    this.#cancelGrace = null;
    this.#isGivenUp = false;
    this.#update();
  }

  #away(): void {
    this.#startGrace();
    this.#update();
  }

  /** From when it was last heard, whatever attempts fail meanwhile. */
  #startGrace(passedMs = 0): void {
    const { graceMs = graceDefaultMs, node } = this.#options;
    if (this.#isGivenUp || this.#isClosed || this.#cancelGrace !== null) return;
    const leftMs = Math.max(0, graceMs - passedMs);
    this.#graceEndsMs = this.#parts.clock.monotonicMs() + leftMs;
    this.#cancelGrace = this.#parts.clock.after(leftMs, () => {
      this.#cancelGrace = null;
      if (this.#parts.isInMaintenance?.(node) === true) return this.#startGrace(graceMs - maintenanceLookMs);
      this.#parts.logger.error("a node has not answered for long; its data is rebuilt on the others", { node, graceMs });
      this.#isGivenUp = true;
      this.#update();
    });
  }

  #update(): void {
    for (const drive of this.#drives.values()) {
      const before = drive.presence;
      drive.presence = this.#presenceOf(drive);
      drive.isNew &&= drive.presence !== "here";
      if (drive.presence !== before) this.#onPresence(drive, before);
    }
  }

  /** Nothing can be freed on a node that is away, so its figures would keep the drives full. */
  forgetSpace(): void {
    this.#spaces = [];
  }

  /** Of its drives in the table, as measured now, or as it was when the node answered last. */
  async measure(): Promise<readonly DriveRoom[]> {
    try {
      this.#spaces = (await this.link.request({ kind: "space" }, null, 0, replyOf("spaces"))).drives;
    } catch (reason) {
      if (CfsError.from(reason).code !== "UNREACHABLE") throw reason;
    }
    const { node } = this;
    return this.#spaces.flatMap(({ driveId, ...space }) => {
      const drive = this.#drives.get(driveId);
      return drive === undefined || drive.presence === "lost" ? [] : [{ drive: drive.index, node, ...space }];
    });
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelGrace?.();
    return this.link.close();
  }
}
