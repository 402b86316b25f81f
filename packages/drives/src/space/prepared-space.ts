/**
 * Space that is used on the drives and still ready for new data: the unused end of each drive's
 * container, which the next fragments fill; log files that wait for their next use; and the
 * ballast, which stands for a part of the reserve.
 *
 * Spare log files go where a drive is full or its free space is below its reserve. The ballast goes
 * when there is next to nothing left, which is the work of other programs, so that log and state
 * can go on; it is made again when there is room. Drives that are directories of one file system
 * have one between them.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { FileGroupLog } from "@cfs/replication";
import type { Ballast, NodeContainers } from "@cfs/storage";
import { ballastBytes } from "./capacity.ts";

export interface PreparedSpaceParts {
  readonly log: Pick<FileGroupLog, "spareBytes" | "giveBackSpares">;
  readonly containers: NodeContainers;
  /** Those in service at the moment. */
  readonly drives: readonly { readonly driveId: string; readonly ballast: Pick<Ballast, "bytes" | "keep" | "drop"> }[];
  readonly logFileBytes: number;
  readonly logger: Logger;
}

export class PreparedSpace {
  readonly #parts: PreparedSpaceParts;

  constructor(parts: PreparedSpaceParts) {
    this.#parts = parts;
    parts.containers.onFull = (driveId) => this.#quietly(driveId, () => this.#giveBackSpares(driveId));
  }

  /** What lies in the folder of a drive with a raw device is no space for fragments. */
  bytes(driveId: string, hasDevice = false): number {
    const { containers, log } = this.#parts;
    const inFolder = hasDevice ? 0 : log.spareBytes(driveId) + (this.#ballastOf(driveId)?.bytes ?? 0);
    return (containers.get(driveId)?.unusedBytes ?? 0) + inFolder;
  }

  /**
   * To be called with what the drive's file system has free and should keep, again and again.
   * `keepsBallast`: for all drives on it, this one does.
   */
  async adjust(driveId: string, freeBytes: number, reserveBytes: number, keepsBallast: boolean): Promise<void> {
    const ballast = this.#ballastOf(driveId);
    if (ballast === undefined) return;
    await this.#quietly(driveId, async () => {
      if (freeBytes < reserveBytes) await this.#giveBackSpares(driveId);
      if (!keepsBallast) await ballast.drop();
      else if (freeBytes < ballast.bytes) {
        this.#parts.logger.warn("a drive is full; the server freed its ballast", { drive: driveId, bytes: ballast.bytes });
        await ballast.drop();
      } else if (freeBytes >= reserveBytes) await ballast.keep(ballastBytes(this.#parts.logFileBytes, reserveBytes));
      return true;
    });
  }

  async #giveBackSpares(driveId: string): Promise<boolean> {
    const { log, logger } = this.#parts;
    if (log.spareBytes(driveId) === 0) return false;
    const bytes = await log.giveBackSpares(driveId);
    logger.info("a drive is nearly full; the server freed prepared log files", { drive: driveId, bytes });
    return true;
  }

  /**
   * Who needs the space hears that there is none; what is wrong with the drive shows when it is
   * written to.
   */
  async #quietly(driveId: string, work: () => Promise<boolean>): Promise<boolean> {
    try {
      return await work();
    } catch (reason) {
      this.#parts.logger.warn("prepared space could not be adjusted", {
        drive: driveId,
        reason: CfsError.from(reason).message,
      });
      return false;
    }
  }

  #ballastOf(driveId: string): PreparedSpaceParts["drives"][number]["ballast"] | undefined {
    return this.#parts.drives.find((one) => one.driveId === driveId)?.ballast;
  }
}
