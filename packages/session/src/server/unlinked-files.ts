/**
 * Files that have no name any more while programs still use them. Such a file goes when its last
 * user closes it, on whichever mount.
 */
import { CfsError, Serial } from "@cfs/core";
import type { ClientId, InodeNumber, Logger } from "@cfs/core";
import { rulesWithJoinedReaps } from "@cfs/namespace";
import type { ClientCommand, Command, Unlink } from "@cfs/namespace";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { findLog, logOf, openSessionIn } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

export interface UnlinkedFilesParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state" | "run">>;
  readonly sharing: Pick<Sharing, "heirOf" | "hasOpen" | "isExpected" | "whenSettled" | "closed">;
  readonly logger: Logger;
}

export class UnlinkedFiles {
  readonly #parts: UnlinkedFilesParts;
  /** Very many files can wait for a claim. They must not flood the log afterwards. */
  readonly #afterClaims: Serial = new Serial();

  constructor(parts: UnlinkedFilesParts) {
    this.#parts = parts;
  }

  /** A client that removes a file hands it over instead, where another one has it open. */
  commandFor(command: ClientCommand, clientId: ClientId): Command {
    const heir = command.type === "reap" ? this.#parts.sharing.heirOf(command.ino, clientId) : null;
    return heir === null || command.type !== "reap" ? command : { type: "handOver", ino: command.ino, clientId: heir };
  }

  /**
   * Null if the log may have the unlink as it is. Otherwise the log gets it without its reap, and
   * the result must run when it is applied.
   */
  reapApart(seq: number, { parent, reaps }: Unlink, clientId: ClientId): (() => void) | null {
    if (reaps === undefined) return null;
    const { shards, sharing } = this.#parts;
    const shard = logOf(shards, parent);
    // The mount may have restored the file since. Its claim brings a review, which asks it.
    if (seq <= (shard.state.session(clientId)?.seq ?? 0)) return () => undefined;
    const isKnown = (shard.state.superblock()?.rulesVersion ?? 0) >= rulesWithJoinedReaps;
    if (isKnown && shard === findLog(shards, reaps) && sharing.heirOf(reaps, clientId) === null) return null;
    return () => this.#warnOfFailure(reaps, this.passOn(reaps, clientId));
  }

  /** Reaps the file or hands it on, unless its owner still needs it. */
  async passOn(ino: InodeNumber, owner: ClientId): Promise<void> {
    const { shards, sharing } = this.#parts;
    const shard = findLog(shards, ino);
    if (shard === null || shard.state.orphan(ino) !== owner || sharing.hasOpen(owner, ino)) return;
    if (sharing.isExpected(owner, ino)) {
      // This call may itself run in `#afterClaims`, and the shard may move before the claim comes.
      const goOn = (): Promise<void> => this.passOn(ino, owner);
      return sharing.whenSettled(() => this.#warnOfFailure(ino, this.#afterClaims.run(goOn)), ino);
    }
    const command = this.commandFor({ type: "reap", ino }, owner);
    if (command.type === "handOver") await openSessionIn(shard, command.clientId);
    await shard.run(command);
    // The heir may have closed the file meanwhile.
    if (command.type === "handOver") await this.passOn(ino, command.clientId);
  }

  /** The client has closed the file: it goes now, when no other client has it open. */
  closed(clientId: ClientId, ino: InodeNumber): void {
    this.#parts.sharing.closed(clientId, ino);
    this.#warnOfFailure(ino, this.passOn(ino, clientId));
  }

  #warnOfFailure(ino: InodeNumber, work: Promise<void>): void {
    work.catch((reason: unknown) => {
      this.#parts.logger.warn("a file without links was not removed", { ino, reason: CfsError.from(reason).message });
    });
  }
}
