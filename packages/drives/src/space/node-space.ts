/**
 * Space on the drives of this node, as the node that serves asks for it, which may be this one.
 *
 * Each time it is measured, what is prepared on the drives is adjusted to it.
 */
import type { PreparedSpace } from "./prepared-space.ts";
import { reserveOf } from "./capacity.ts";

/** What statfs(2) says of the file system under a drive. */
export interface MeasuredDrive {
  readonly driveId: string;
  /** Which file system: drives of a node with the same number share it. */
  readonly device: number;
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** Of a drive with a raw device: the figures above are those of the device then. */
  readonly folder?: MeasuredDrive;
}

export interface NodeDriveSpace extends MeasuredDrive {
  /** Used on the file system, but ready for new data. */
  readonly preparedBytes: number;
}

export interface NodeSpaceParts {
  readonly measure: () => Promise<readonly MeasuredDrive[]>;
  readonly prepared: Pick<PreparedSpace, "bytes" | "adjust">;
}

export class NodeSpace {
  /** Those of drives with raw devices, as last measured. */
  folders: readonly MeasuredDrive[] = [];
  readonly #parts: NodeSpaceParts;

  constructor(parts: NodeSpaceParts) {
    this.#parts = parts;
  }

  async measure(): Promise<readonly NodeDriveSpace[]> {
    const { measure, prepared } = this.#parts;
    const drives = await measure();
    const spaces = drives.map(({ folder, ...drive }) => ({ ...drive, preparedBytes: prepared.bytes(drive.driveId, folder !== undefined) }));
    this.folders = drives.flatMap(({ folder }) => folder ?? []);
    const folders = drives.map((drive) => drive.folder ?? drive);
    await Promise.all(
      folders.map(({ driveId, device, freeBytes, totalBytes }) => {
        const isFirstOfDevice = folders.find((one) => one.device === device)?.driveId === driveId;
        return prepared.adjust(driveId, freeBytes, reserveOf(totalBytes), isFirstOfDevice);
      }),
    );
    return spaces;
  }
}
