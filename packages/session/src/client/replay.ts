/**
 * Brings to the server what a mount had on its way when its process was killed (kept-changes.ts),
 * under the name of the client that is gone, and ends its session: nobody waits for it any more.
 *
 * If the server has suspended the session meanwhile, a vfs of its own redoes the changes as late
 * ones. If the session has ended, they are given up with a word in the log.
 */
import { CfsError } from "@cfs/core";
import type { IdRange } from "@cfs/core";
import { CachedVfs } from "@cfs/vfs";
import type { Conflict } from "@cfs/vfs";
import { sessionVersion, sessionVersionMin } from "../format/session-format.ts";
import { isFoundLongAgo, KeptChanges, readKept } from "./kept-changes.ts";
import type { KeptBy, KeptChange, KeptMemory } from "./kept-changes.ts";
import { SessionClient } from "./session-client.ts";
import type { SessionClientOptions, SessionClientParts } from "./session-parts.ts";

export interface ReplayParts extends Omit<SessionClientParts, "newClientId" | "kept"> {
  /** The users and groups that this machine may act as. Null: all. */
  readonly ids: IdRange | null;
  /** Of this machine. Without it, changes for other servers are never given up. */
  readonly uptimeSec?: number;
  readonly onConflict?: (conflict: Conflict) => void;
}

/**
 * True when the memory, which is that of `path`, is of no use any more. Throws when the server
 * cannot take the changes now: it is tried again.
 */
export async function replayKept(path: string, region: KeptMemory, parts: ReplayParts, options: SessionClientOptions): Promise<boolean> {
  const { memory } = region;
  let left: ReturnType<typeof readKept>;
  try {
    left = readKept(memory);
  } catch (reason) {
    parts.logger.error("changes of a mount that was killed are lost", { path, reason: CfsError.from(reason).message });
    return true;
  }
  if (left === null) return true;
  const { by } = left;
  // Then only its session is ended.
  const changes = by.isRepeatable === true ? [] : left.changes;
  const fields = { server: by.server, mountpoint: by.mountpoint, changes: changes.length };
  if (by.server !== options.server) {
    if (changes.length === 0) return true;
    // Its server may be mounted again; if nobody does, the memory is freed.
    const isForgotten = isFoundLongAgo(memory, parts.clock.wallTime().sec, parts.uptimeSec ?? 0);
    if (isForgotten) parts.logger.error("changes of a mount that was killed are given up: its server was not mounted again", fields);
    return isForgotten;
  }
  try {
    if (by.sessionVersion < sessionVersionMin || by.sessionVersion > sessionVersion)
      throw new CfsError("STALE_HANDLE", "they were made by another release of cfs");
    await bring(by, changes, { ...parts, kept: by.isRepeatable === true ? null : KeptChanges.resume(region) }, options);
    if (changes.length > 0) parts.logger.info("changes of a mount that was killed are on the server", fields);
  } catch (reason) {
    const error = CfsError.from(reason);
    if (error.code !== "STALE_HANDLE") throw reason;
    if (changes.length > 0) parts.logger.error("changes of a mount that was killed are lost", { ...fields, reason: error.message });
  }
  return true;
}

async function bring(
  by: KeptBy,
  changes: readonly KeptChange[],
  parts: ReplayParts & Pick<SessionClientParts, "kept">,
  options: SessionClientOptions,
): Promise<void> {
  const { clock, logger, ids } = parts;
  const replay = { ...options, mountpoint: by.mountpoint, isReplay: true };
  const remote = await SessionClient.open({ ...parts, newClientId: () => by.clientId }, replay, changes);
  try {
    const inherited = { durableSeq: remote.durableSeq, lastSeq: changes.at(-1)?.seq ?? 0 };
    const vfs = new CachedVfs({ remote, clock, logger, ids, inherited });
    // The welcome has come before the vfs.
    if (remote.hasLate) remote.listener?.onSuspended?.(true);
    await Promise.resolve(vfs.whenDurable()).catch((reason: unknown) => {
      throw new CfsError("STALE_HANDLE", CfsError.from(reason).text);
    });
    for (const conflict of vfs.conflicts.recent) parts.onConflict?.(conflict);
    // The log has named each conflict and each rejected change, and no program is left to hear it.
    await vfs.close().catch(() => undefined);
  } finally {
    await remote.close();
  }
}
