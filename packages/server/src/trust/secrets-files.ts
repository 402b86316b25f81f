/**
 * `secrets.json` on each drive of a node, beside identity.json: what the node needs to prove who it
 * is. Only the user of the server may read it.
 *
 * The copy with the highest version counts. A start and each change write it to the drives that
 * lack it.
 */
import { readFile } from "node:fs/promises";
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { mustBeInPlace, writePrivate } from "@cfs/drives";
import type { TextCipher } from "@cfs/storage";
import { decodeNodeSecrets, encodeNodeSecrets, secretsName } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";

/** Nobody waits longer for a drive that hangs. */
const writeWaitMs = 3_000;

export interface SecretsFilesParts {
  /** The directories of the drives that are in service now. */
  readonly paths: () => readonly string[];
  readonly keys: TextCipher;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class SecretsFiles {
  readonly #parts: SecretsFilesParts;

  constructor(parts: SecretsFilesParts) {
    this.#parts = parts;
  }

  /**
   * Null on a node that belongs to no cluster. A damaged copy counts only when there is no other.
   */
  async read({ clusterId, nodeId }: Pick<NodeSecrets, "clusterId" | "nodeId">): Promise<NodeSecrets | null> {
    const { keys, logger, paths } = this.#parts;
    let newest: NodeSecrets | null = null;
    let damage: CfsError | null = null;
    for (const directory of paths()) {
      const path = `${directory}/${secretsName}`;
      try {
        const text = keys.openText(path, await readFile(path, "utf8"));
        const secrets = decodeNodeSecrets(text, path);
        if (secrets.clusterId !== clusterId || secrets.nodeId !== nodeId) throw new CfsError("CORRUPT", `${path} belongs to another node`);
        if (secrets.version > (newest?.version ?? -1)) newest = secrets;
      } catch (reason) {
        if ((reason as NodeJS.ErrnoException).code === "ENOENT") continue;
        damage = CfsError.from(reason);
        logger.warn("a copy of the node's secrets cannot be used", { path, reason: damage.message });
      }
    }
    // To go on without certificates would open the server to everybody.
    if (newest === null && damage !== null) throw damage;
    return newest;
  }

  /** Throws when no drive took it. */
  async write(secrets: NodeSecrets): Promise<void> {
    const { clock, keys, logger, paths } = this.#parts;
    const text = encodeNodeSecrets(secrets);
    let written = 0;
    const writes = paths().map(async (directory) => {
      try {
        const path = `${directory}/${secretsName}`;
        await mustBeInPlace({ path: directory });
        await writePrivate(path, keys.sealText(path, text));
        written++;
      } catch (reason) {
        logger.warn("the node's secrets could not be written to a drive", { path: directory, reason: CfsError.from(reason).message });
      }
    });
    await waitAtMost(clock, writeWaitMs, Promise.all(writes));
    if (written === 0) throw new CfsError("IO", "the secrets of this node could not be written to any drive");
  }
}
