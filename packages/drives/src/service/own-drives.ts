/**
 * The drives of this node as segments use them, whoever serves: their fragments, their space, and
 * the service by which another node uses both.
 */
import type { CfsError, Clock, Logger } from "@cfs/core";
import { crc32c } from "@cfs/native";
import type { FileGroupLog } from "@cfs/replication";
import type { Connection } from "@cfs/rpc";
import { NodeContainers } from "@cfs/storage";
import type { Ballast, Io } from "@cfs/storage";
import { NodeSpace } from "../space/node-space.ts";
import type { MeasuredDrive } from "../space/node-space.ts";
import { PreparedSpace } from "../space/prepared-space.ts";
import { DriveService } from "./drive-service.ts";
import { FragmentInbox } from "./fragment-inbox.ts";
import { payloadPool } from "./payload-pool.ts";

/** A drive that is open: its identity was checked and it is locked by this process. */
export interface EngineDrive {
  readonly driveId: string;
  readonly path: string;
  readonly ballast: Pick<Ballast, "bytes" | "keep" | "drop">;
}

export interface OwnDrivesParts {
  readonly io: Io;
  readonly log: { readonly log: FileGroupLog; readonly fileBytes: number };
  /** Drives come and go while the node runs. */
  readonly drives: readonly EngineDrive[];
  readonly measure: () => Promise<readonly MeasuredDrive[]>;
  /** Descriptors for more open containers. Default: none. */
  readonly spareFiles?: number | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class OwnDrives {
  readonly containers: NodeContainers;
  readonly space: NodeSpace;
  readonly inbox: FragmentInbox;
  readonly #service: DriveService;

  private constructor(
    { io, log, drives, measure, spareFiles, clock, logger }: OwnDrivesParts,
    clusterId: string,
    onFailed: (id: string, reason: CfsError) => void,
  ) {
    this.containers = new NodeContainers(io, spareFiles, clock);
    const { containers } = this;
    const prepared = new PreparedSpace({ containers, log: log.log, drives, logFileBytes: log.fileBytes, logger });
    this.space = new NodeSpace({ measure, prepared });
    this.inbox = new FragmentInbox({ pool: io.pool, clock, clusterId, usesThreads: io.kind !== "memory" });
    this.#service = new DriveService({
      clusterId,
      containers,
      space: this.space,
      inbox: this.inbox,
      readPayload: (group, index, term) => log.log.readPayload(group, index, term),
      pool: io.pool,
      release: payloadPool(io.pool).release,
      crc32c,
      logger,
      onDriveFailed: onFailed,
    });
  }

  /** `onFailed` hears of a drive that did not store what another node wanted. */
  static async open(parts: OwnDrivesParts, clusterId: string, onFailed: (driveId: string, reason: CfsError) => void): Promise<OwnDrives> {
    const own = new OwnDrives(parts, clusterId, onFailed);
    await Promise.all(parts.drives.map(({ driveId, path }) => own.containers.open(driveId, path)));
    return own;
  }

  /** Another node wants to use the drives. */
  accept(connection: Connection): void {
    this.#service.accept(connection);
  }

  async close(): Promise<void> {
    this.inbox.close();
    await this.#service.close();
    await this.containers.close();
  }
}
