/**
 * The suspended sessions, as the first shard stores them. Only the coordinator uses this.
 *
 * A suspended session ends when its mount has been away for too long, or when there are too many.
 */
import { CfsError, earliestMs, formatDuration, latestMs, Periodic, Serial } from "@cfs/core";
import type { ClientId, Clock, Logger } from "@cfs/core";
import type { Suspension } from "@cfs/namespace";
import { sessionVersionMin, sessionVersionWithDarkShards } from "../format/session-format.ts";
import type { Hello } from "../format/session-format.ts";
import { fileKey } from "../locks/lock-table.ts";
import type { LockedFile } from "../locks/lock-table.ts";
import { takenLocksMax } from "../locks/suspended-locks.ts";
import { isChildSession } from "../format/child-sessions.ts";
import type { OtherServers, ShardLogs } from "./ports.ts";
import { logAt } from "./shard-logs.ts";

export const keepMsDefault: number = 24 * 3_600_000;
/** With the sessions that are not suspended, they must fit the list that begins an epoch. */
const suspendedMax = 2_048;
const expiryCheckMs = 60_000;
/** Such a session holds no work, but its unnamed files take space and quota. */
const repeatableKeepMs = 60_000;
/** A living mount asks again within this time, also if it first tries servers that are down. */
const sparedMs = 30_000;
/** The same for one that knows the coordinator. */
const putOffMs = 3_000;

export interface SuspensionsParts {
  readonly shards: ShardLogs;
  readonly others: Pick<OtherServers, "map">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** For so long a suspended session waits for its mount. */
  readonly keepMs: number;
  /** The suspended sessions whose mounts are still away. */
  readonly away: () => readonly { readonly clientId: ClientId; readonly hello: Pick<Hello, "isRepeatable"> }[];
  readonly end: (clientId: ClientId, why: string) => void;
}

export class Suspensions {
  readonly #parts: SuspensionsParts;
  /** Each change replaces a whole record, so it must see the one before it. */
  readonly #changes: Serial = new Serial();
  readonly #expiry: Periodic;
  /** At most one entry for each session. The oldest comes first. */
  readonly #sparedUntilMs = new Map<ClientId, number>();

  constructor(parts: SuspensionsParts) {
    this.#parts = parts;
    const options = { intervalMs: Math.min(expiryCheckMs, parts.keepMs), failure: "looking for old sessions failed" };
    this.#expiry = new Periodic(parts, options, () => this.#expire());
  }

  of(clientId: ClientId): Suspension | null {
    return this.#parts.shards.list[0]?.state.session(clientId)?.suspension ?? null;
  }

  /** Resolves when no change is under way. */
  settled(): Promise<void> {
    return this.#changes.ended();
  }

  /**
   * Turns a client of an older release away while a shard is dark. A suspension would cost the
   * oldest ones their unsent changes, so others wait for them as long as they keep asking.
   */
  mustNotNeedAllShards({ clientId, version }: Pick<Hello, "clientId" | "version">): void {
    const { others, shards, logger } = this.#parts;
    if (others.map.dark === undefined || version >= sessionVersionWithDarkShards) return;
    if (version === sessionVersionMin && logAt(shards, 0).state.session(clientId) !== null && this.of(clientId) === null) {
      if (!this.isSpared(clientId)) logger.warn("a mount of an older release needs all shards; other mounts wait for it", { clientId });
      this.#spare(clientId, sparedMs);
    }
    throw new CfsError("UNREACHABLE", "some shards lack a majority, and this release of cfs needs all; see: cfs admin status");
  }

  /** The mount has come, and must try again. That is no silence. */
  putOff(clientId: ClientId): void {
    const { shards } = this.#parts;
    if ((shards.list[0]?.state.session(clientId) ?? null) !== null && this.of(clientId) === null) this.#spare(clientId, putOffMs);
  }

  #spare(clientId: ClientId, durationMs: number): void {
    this.#sparedUntilMs.delete(clientId);
    for (const oldest of this.#sparedUntilMs.keys()) {
      if (this.isSpared(oldest)) break;
      this.#sparedUntilMs.delete(oldest);
    }
    this.#sparedUntilMs.set(clientId, this.#parts.clock.monotonicMs() + durationMs);
  }

  isSpared(clientId: ClientId): boolean {
    return this.#parts.clock.monotonicMs() < (this.#sparedUntilMs.get(clientId) ?? 0);
  }

  /** A session that is suspended already keeps its record. */
  async suspend(clientId: ClientId, { host, mountpoint }: Pick<Suspension, "host" | "mountpoint">): Promise<void> {
    const sinceSec = Math.max(0, Math.floor(latestMs(this.#parts.clock) / 1000));
    await this.#change(clientId, (before) => before ?? { sinceSec, host, mountpoint, takenLocks: [] });
    if (this.#parts.away().length > suspendedMax) this.#expire();
    this.#expiry.start();
  }

  resume(clientId: ClientId): Promise<void> {
    return this.#change(clientId, () => null);
  }

  /** Another session is about to get a lock on the file. */
  async noteTaken(clientIds: readonly ClientId[], file: LockedFile): Promise<void> {
    for (const clientId of clientIds) await this.#change(clientId, (before) => before && withTaken(before, file));
  }

  #change(clientId: ClientId, change: (before: Suspension | null) => Suspension | null): Promise<void> {
    return this.#changes.run(async () => {
      const first = logAt(this.#parts.shards, 0);
      const before = this.of(clientId);
      const suspension = change(before);
      if (suspension === before || first.state.session(clientId) === null) return;
      await first.whenRoom(0);
      const { errno } = await first.run({ type: "setSuspension", clientId, suspension });
      // The session may have ended meanwhile. Any other failure ends the epoch.
      if (errno !== 0 && first.state.session(clientId) !== null) throw CfsError.fromErrno(errno, "the log did not take a suspension");
    });
  }

  #expire(): void | "done" {
    const { clock, others, away, end } = this.#parts;
    if (this.#parts.shards.list[0] === null) return "done";
    // A mount may only be waiting for a dark shard, with changes that nobody else has.
    const keepMs = others.map.dark === undefined ? this.#parts.keepMs : Infinity;
    const nowSec = Math.floor(earliestMs(clock) / 1000);
    const all = away().map(({ clientId, hello }) => ({
      clientId,
      hello,
      awayMs: (nowSec - (this.of(clientId)?.sinceSec ?? nowSec)) * 1000,
    }));
    for (const [rank, { clientId, hello, awayMs }] of all.toSorted((one, other) => one.awayMs - other.awayMs).entries()) {
      if (awayMs >= keepMs) end(clientId, `this client was away for ${formatDuration(awayMs / 1000)}, which is longer than --evict-after`);
      else if ((hello.isRepeatable === true || isChildSession(clientId)) && awayMs >= repeatableKeepMs)
        end(clientId, `this client was away for ${formatDuration(awayMs / 1000)}, and has no changes to bring`);
      else if (rank >= suspendedMax) end(clientId, `more than ${suspendedMax} clients were away, and this one for the longest time`);
    }
    return all.length === 0 ? "done" : undefined;
  }

  close(): Promise<void> {
    return this.#expiry.close();
  }
}

function withTaken(suspension: Suspension, file: LockedFile): Suspension {
  const { takenLocks } = suspension;
  if (takenLocks === "all" || takenLocks.some((one) => fileKey(one) === fileKey(file))) return suspension;
  return { ...suspension, takenLocks: takenLocks.length < takenLocksMax ? [...takenLocks, file] : "all" };
}
