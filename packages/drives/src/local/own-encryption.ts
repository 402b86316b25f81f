/**
 * What this node reports about the encryption of its drives, and does when the coordinator asks.
 */
import type { ConvertContainerReply, ConvertContainerRequest, DriveEncryption, EncryptionRotateReply } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { lacksSpace } from "@cfs/storage";
import type { DriveKeys, Io } from "@cfs/storage";
import type { OpenDrives } from "./drives.ts";

export interface OwnEncryptionParts {
  readonly keys: DriveKeys;
  readonly io: Io;
  readonly drives: Pick<OpenDrives, "list" | "node">;
  readonly logger: Logger;
}

export class OwnEncryption {
  readonly #parts: OwnEncryptionParts;

  constructor(parts: OwnEncryptionParts) {
    this.#parts = parts;
  }

  /** Those in service; none without a key. */
  get drives(): DriveEncryption[] {
    const { keys, drives } = this.#parts;
    return (keys.isOn ? drives.list : []).map(({ driveId, path }) => {
      const { plainCount, plainBytes } = keys.driveOf(path);
      return {
        driveId,
        node: drives.node,
        path,
        state: plainCount > 0 ? "converting" : "encrypted",
        keyIds: keys.keyIdsOf(path),
        plainBytes,
      };
    });
  }

  async rotate(): Promise<EncryptionRotateReply> {
    const { keys, io, drives, logger } = this.#parts;
    const rotatedCount = await keys.rotate(
      io,
      drives.list.map(({ path }) => path),
    );
    if (rotatedCount > 0) logger.info("drives have a new master key", { drives: rotatedCount, keyId: this.drives[0]?.keyIds[0] ?? "" });
    return { rotatedCount, problems: [], drives: this.drives };
  }

  async convert({ driveId, afterContainer }: ConvertContainerRequest): Promise<ConvertContainerReply> {
    const { keys, drives, logger } = this.#parts;
    const path = drives.list.find((one) => one.driveId === driveId)?.path;
    if (path === undefined) throw new CfsError("NO_DEVICE", "it is not in service");
    const drive = keys.driveOf(path);
    const container = drive.plainContainers().find((number) => number > afterContainer) ?? 0;
    try {
      await drive.convert(container);
      return { container, plainBytes: drive.plainBytes, problem: "" };
    } catch (reason) {
      // Each further attempt would fill the drive again.
      if (lacksSpace(reason)) throw new CfsError("NO_SPACE", "it needs 64 MiB of free space", { cause: reason });
      const { text } = CfsError.from(reason);
      logger.warn("a container was not encrypted", { path, container, reason: text });
      return { container, plainBytes: drive.plainBytes, problem: `${text}; this moves unreadable fragments: cfs admin scrub` };
    }
  }
}
