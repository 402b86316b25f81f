/**
 * The admin calls that show directories, versions and the trash. They take no lease, so they hold
 * up no mount, and can lack what a mount has not sent yet.
 */
import { setImmediate } from "node:timers/promises";
import type { BrowseDirectoryReply, BrowseDirectoryRequest, BrowsedEntry, FileFacts, FileVersion } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import type { Name } from "@cfs/core";
import { isUnlisted, live } from "@cfs/namespace";
import type { Inode, NamedDirent } from "@cfs/namespace";
import type { LongLists } from "../lists/long-lists.ts";
import { deletedAt, deletedEntry, deletedPage, listDeleted } from "./deleted-entries.ts";
import { directoryList, isBrowsed } from "./directory-list.ts";
import { mustBeListed, presentWayTo, Reach, spelled, wayTo } from "./reach.ts";
import type { ReachPorts } from "./reach.ts";

const pageEntries = 200;
const snapshotsPerTurn = 32;

function factsOf(inode: Inode): FileFacts {
  const { kind, sizeBytes, uid, gid, mode, mtimeSec, mtimeNsec } = inode;
  // A bucket has no prefix without a key.
  const entryCount = Math.max(inode.entryCount, Number(isUnlisted(inode)));
  return {
    kind,
    sizeBytes,
    entryCount,
    uid,
    gid,
    mode,
    modifiedMs: mtimeSec * 1000 + Math.floor(mtimeNsec / 1e6),
    isUnlisted: isUnlisted(inode),
  };
}

async function listDirectory(reach: Reach, lists: LongLists, request: BrowseDirectoryRequest): Promise<BrowseDirectoryReply> {
  const { views } = reach.engine;
  const snapshot = request.snapshot === "" ? null : await reach.snapshot(request.snapshot);
  const path = reach.path(request.path, snapshot);
  const now = await (snapshot === null ? presentWayTo(reach.engine, path) : wayTo(reach.engine, live, path));
  const [{ end: present }, { line, end }] = [now, snapshot === null ? now : await reach.wayIn(snapshot, path)];
  if (snapshot !== null) mustBeListed(line.at(-1), snapshot);
  const head = { path: spelled(path), top: spelled(reach.path("", snapshot)), facts: end && factsOf(end) };
  if (end?.kind !== "directory") return { ...head, entries: [], next: 0 };
  const cut = snapshot?.cut ?? live;
  const isGone =
    snapshot && (async (name: Name) => present?.kind !== "directory" || (await views.dirent(live, present.ino, name)) === null);
  // The order of a large directory can be old, so each name is looked up again.
  const describe = async ({ name }: NamedDirent): Promise<BrowsedEntry[]> => {
    const dirent = await views.dirent(cut, end.ino, name);
    const inode = dirent && (await views.inode(cut, dirent.ino));
    return inode === null ? [] : [{ name: spelled(name), facts: factsOf(inode), isGone: (await isGone?.(name)) ?? false }];
  };
  const describeAll = async (dirents: readonly NamedDirent[]): Promise<BrowsedEntry[]> => (await Promise.all(dirents.map(describe))).flat();
  if (request.page) {
    const list = directoryList({ views, cut, directory: end, tenantId: reach.tenantId, isGone }, request.page);
    const { rows, page } = await lists.page(list, request.page);
    return { ...head, entries: await describeAll(rows.map(({ dirent }) => dirent)), next: 0, page };
  }
  const { entries, isEnd } = await views.list(cut, end.ino, request.after, request.limit || pageEntries);
  return { ...head, entries: await describeAll(entries.filter(isBrowsed)), next: isEnd ? 0 : (entries.at(-1)?.cookie ?? 0) };
}

/** Each change of a file sets its ctime. */
function isSameFile(one: Inode, other: Inode | null): boolean {
  const fields = ["ino", "ctimeSec", "ctimeNsec", "mtimeSec", "mtimeNsec", "sizeBytes"] as const;
  return one.kind !== "directory" && fields.every((field) => one[field] === other?.[field]);
}

async function versionsOf(reach: Reach, path: string, signal: AbortSignal): Promise<FileVersion[]> {
  const { end: present } = await wayTo(reach.engine, live, path);
  const left = (await reach.engine.snapshots.list()).toReversed();
  const versions: FileVersion[] = [];
  let newer: Inode | null = null;
  while (left.length > 0 && !signal.aborted) {
    const batch = left.splice(0, snapshotsPerTurn);
    const ways = await Promise.allSettled(batch.map((snapshot) => reach.wayIn(snapshot, path)));
    const kept = new Set((await reach.engine.snapshots.list()).map(({ cut }) => cut));
    for (const [at, { name, timeMs, cut }] of batch.entries()) {
      const way = ways[at];
      // A schedule may have deleted it meanwhile.
      if (way === undefined || !kept.has(cut)) continue;
      if (way.status === "rejected") throw way.reason;
      const { end } = way.value;
      if (end === null || isSameFile(end, newer)) continue;
      versions.push({ snapshot: name, timeMs, facts: factsOf(end), isCurrent: isSameFile(end, present) });
      newer = end;
    }
    await setImmediate();
  }
  return versions;
}

export function browseCalls(
  engine: ReachPorts,
  lists: LongLists,
): Pick<ServingCalls, "browseDirectory" | "browseVersions" | "browseTrash"> {
  return {
    browseDirectory: async (request, context) => listDirectory(await Reach.of(engine, context), lists, request),
    browseVersions: async (request, context) => {
      const reach = await Reach.of(engine, context);
      const path = reach.path(request.path);
      const versions = await versionsOf(reach, path, context.signal);
      return { path: spelled(path), versions, deleted: (await deletedAt(reach, path)).map(deletedEntry) };
    },
    browseTrash: async (request, context) => {
      const reach = await Reach.of(engine, context);
      const path = reach.path(request.path);
      return request.page ? deletedPage(reach, lists, path, request.page) : listDeleted(reach, path, request.after);
    },
  };
}
