/**
 * Brings to the server what a client had on its way when its process was killed (kept-changes.ts),
 * under the name of the client that is gone, and ends its session: nobody waits for it any more.
 *
 * If the server has suspended the session meanwhile, a vfs of its own redoes the changes as late
 * ones. If the session has ended, a new one saves their data below lost+found.
 * Invariant: changes go only to their own file system, by a client with at least their rights. They
 * are of no use any more only when a server has them.
 */
import { CfsError } from "@cfs/core";
import type { IdRange } from "@cfs/core";
import { areOfFileSystem, areOfUsers, areWithinReach, CachedVfs, saveRefused } from "@cfs/vfs";
import type { Conflict, RefusedChange } from "@cfs/vfs";
import { sessionVersion, sessionVersionMin } from "../format/session-format.ts";
import { changesOf } from "./change-keeper.ts";
import { keptCommand } from "./growing-write.ts";
import { KeptChanges, readKept } from "./kept-changes.ts";
import type { KeptMemory, Left } from "./kept-changes.ts";
import type { KeptOwner, Rights } from "./kept-header.ts";
import { SessionClient } from "./session-client.ts";
import type { SessionClientOptions, SessionClientParts } from "./session-parts.ts";

export interface ReplayParts extends Omit<SessionClientParts, "kept"> {
  /** Of the server, if that is known before a session. */
  readonly clusterId?: string | undefined;
  readonly onConflict?: (conflict: Conflict) => void;
}

/** "done": the memory is of no use any more. "refused": `saveKept` is next. */
export type ReplayResult = "done" | "refused" | "waits";

const allRights: Rights = { tenantId: "", ids: null };

function covers({ tenantId, ids }: Rights, owner: Rights): boolean {
  if (ids === null) return tenantId === "" || tenantId === owner.tenantId;
  return tenantId === owner.tenantId && owner.ids !== null && ids.first <= owner.ids.first && ids.last >= owner.ids.last;
}

/** Null if this release cannot read them. */
function read(path: string, memory: ArrayBuffer, { logger }: ReplayParts): (Left & { readonly list: RefusedChange[] }) | "empty" | null {
  try {
    const left = readKept(memory);
    if (left === null) return "empty";
    // Then only its session is ended.
    const changes = left.by.isRepeatable === true ? [] : left.changes;
    const { sessionVersion: version } = left.by;
    if (version >= sessionVersionMin && version <= sessionVersion) return { ...left, changes, list: changesOf(changes.map(keptCommand)) };
    if (changes.length === 0) return "empty";
    throw new CfsError("NOT_SUPPORTED", `they have session version ${version}, which needs another release of cfs`);
  } catch (reason) {
    logger.warn("changes of a client that was killed cannot be sent, and stay", { path, reason: CfsError.from(reason).message });
    return null;
  }
}

/** `path`: of the memory. Throws when the server cannot take the changes now: it is tried again. */
export async function replayKept(
  path: string,
  region: KeptMemory,
  parts: ReplayParts,
  options: SessionClientOptions,
): Promise<ReplayResult> {
  const left = read(path, region.memory, parts);
  if (left === null) return "waits";
  if (left === "empty") return "done";
  const { by, owner, changes, list } = left;
  const [rights, isEmpty] = [options.rights ?? allRights, changes.length === 0];
  const isOfOthers =
    owner === null
      ? rights.ids !== null && !areOfUsers(rights.ids, list)
      : !covers(rights, owner) || owner.clusterId !== (parts.clusterId ?? owner.clusterId);
  // A session that nobody ends is suspended within seconds.
  if (isEmpty && (isOfOthers || by.server !== options.server)) return "done";
  if (isOfOthers) return "waits";
  if (owner === null && rights.tenantId !== "" && !isEmpty) {
    if (!(await inNewSession(parts, options, null, (vfs) => areWithinReach(vfs, list)))) return "waits";
  }
  if (by.refusal !== undefined) return "refused";
  try {
    await bring({ ...left, owner }, { ...parts, kept: by.isRepeatable === true ? null : KeptChanges.resume(region) }, options);
  } catch (reason) {
    const { code } = CfsError.from(reason);
    if (code !== "STALE_HANDLE" && code !== "NOT_PERMITTED") throw reason;
    return isEmpty ? "done" : code === "STALE_HANDLE" ? "refused" : "waits";
  }
  const fields = { server: by.server, mountpoint: by.mountpoint, changes: changes.length };
  if (!isEmpty) parts.logger.info("changes of a mount that was killed are on the server", fields);
  return "done";
}

/** With the view of the owner, so that the data of a tenant stays in its own lost+found. */
function vfsOf(
  remote: SessionClient,
  { clock, logger }: ReplayParts,
  owner: Pick<KeptOwner, "root"> & { readonly ids: IdRange | null },
  lastSeq?: number,
): CachedVfs {
  if (owner.root !== undefined) remote.top ??= { root: owner.root, path: "" };
  const inherited = lastSeq === undefined ? undefined : { durableSeq: remote.durableSeq, lastSeq };
  return new CachedVfs({ remote, clock, logger, ids: owner.ids, inherited });
}

async function bring(
  { by, owner, changes }: Left,
  parts: ReplayParts & Pick<SessionClientParts, "kept">,
  options: SessionClientOptions,
): Promise<void> {
  const replay = { ...options, mountpoint: by.mountpoint, isRepeatable: by.isRepeatable, isReplay: true };
  const remote = await SessionClient.open({ ...parts, newClientId: () => by.clientId }, replay, changes);
  try {
    const vfs = vfsOf(remote, parts, owner ?? options.rights ?? allRights, changes.at(-1)?.seq ?? 0);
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

/**
 * Saves refused changes below lost+found, if the server has their file system. Returns false if
 * they have to stay. Throws when the server gives no session.
 */
export async function saveKept(path: string, memory: ArrayBuffer, parts: ReplayParts, options: SessionClientOptions): Promise<boolean> {
  const left = read(path, memory, parts);
  if (left === null || left === "empty") return left === "empty";
  const { by, owner, list } = left;
  const reason = by.refusal ?? "its client was killed, and its session has ended";
  return inNewSession(parts, { ...options, mountpoint: by.mountpoint }, owner, async (vfs, clusterId) => {
    try {
      if (!(owner === null ? await areOfFileSystem(vfs, list) : owner.clusterId === clusterId)) return false;
      await saveRefused(vfs, (owner ?? options.rights ?? allRights).ids, list, reason);
    } catch (failure) {
      if (!(failure instanceof CfsError)) throw failure;
      parts.logger.error("refused changes were not saved in lost+found, and stay", { path, reason: failure.message });
      return false;
    }
    for (const conflict of vfs.conflicts.recent) parts.onConflict?.(conflict);
    return true;
  });
}

/** The session keeps nothing: if it is lost, the work is repeated. */
async function inNewSession(
  parts: ReplayParts,
  options: SessionClientOptions,
  owner: KeptOwner | null,
  work: (vfs: CachedVfs, clusterId: string) => Promise<boolean>,
): Promise<boolean> {
  const remote = await SessionClient.open({ ...parts, kept: null }, { ...options, isAlone: false, isRepeatable: true });
  const vfs = vfsOf(remote, parts, owner ?? options.rights ?? allRights);
  try {
    return await work(vfs, remote.clusterId);
  } finally {
    // It fails after each report of a conflict.
    await vfs.close().catch(() => undefined);
    await remote.close();
  }
}
