/**
 * Truncates that had begun when the server stopped are ended, before anybody is served: nothing has
 * come after them, so what is past the size that was asked for is what should be gone. A client
 * that comes back and sends its truncate again finds it done.
 */
import type { Clock, Logger } from "@cfs/core";
import { listLimitMax, listTruncations, noAttributeChange, stepsOf } from "@cfs/namespace";
import type { SetAttributes } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

export interface TruncationsParts {
  readonly shard: Pick<Shard, "state" | "run" | "isStranded">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export async function endTruncations(parts: TruncationsParts): Promise<void> {
  // Each session has one at most, and a server admits far fewer sessions than one page holds.
  for (const { ino, sizeBytes } of await listTruncations(parts.shard.state, 0, listLimitMax)) {
    // Nobody can change this file before a later epoch.
    if (parts.shard.isStranded(ino)) continue;
    const inode = parts.shard.state.inode(ino);
    const isOpen = inode !== null && inode.kind === "file" && inode.sizeBytes > sizeBytes;
    if (isOpen) {
      parts.logger.info("completing a truncate that the last run had begun", { ino, fromBytes: inode.sizeBytes, toBytes: sizeBytes });
      await truncate(parts, { ...sizeOnly, ino, sizeBytes, time: parts.clock.wallTime() });
    }
    await parts.shard.run({ type: "intendTruncate", ino, sizeBytes: null });
  }
}

const sizeOnly: Omit<SetAttributes, "ino" | "time"> = { ...noAttributeChange, caller: { uid: 0, gid: 0, groups: null } };

async function truncate(parts: TruncationsParts, command: SetAttributes): Promise<void> {
  const steps = stepsOf(parts.shard.state, command);
  for (let step = steps.next(); ; step = steps.next()) {
    await parts.shard.run(step.value);
    if (step.done) return;
  }
}
