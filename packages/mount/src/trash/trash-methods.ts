/** `cfs trash list`, `restore` and `empty`, as the mount carries them out for a user. */
import { idOf, pathOf, Restore, UserTrash } from "@cfs/client";
import type { UserTrashParts } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { ListedTrash } from "@cfs/session/client";
import type { CallMethods, MountCall } from "../calls/mount-call.ts";

export interface TrashItem extends Pick<ListedTrash, "kind" | "uid" | "removerUid" | "sizeBytes" | "heldBytes" | "expiresMs"> {
  readonly id: string;
  /** From the root of the file system. Null if its directory is gone, or closed to the user. */
  readonly path: string | null;
  readonly name: string;
  readonly deletedMs: number;
}

export interface TrashTotals {
  count: number;
  heldBytes: number;
  /** Of `empty`: entries that stay, because they are or hold files of other users. */
  leftCount: number;
}

export interface TrashListed extends TrashTotals {
  /** No trash is set on the path, above it or below it. */
  isUnset: boolean;
}

const textOf = (bytes: string): string => Buffer.from(bytes, "latin1").toString();

function itemOf(entry: ListedTrash): TrashItem {
  const { path, name, kind, uid, removerUid, sizeBytes, heldBytes, expiresMs } = entry;
  const deletedMs = Math.floor(entry.timeUs / 1000);
  const place = { path: path === "" ? null : textOf(path), name: textOf(name) };
  return { id: idOf(entry), ...place, kind, uid, removerUid, sizeBytes, heldBytes, deletedMs, expiresMs };
}

async function list(trash: UserTrash, { args, send }: MountCall): Promise<TrashListed> {
  const totals = { count: 0, heldBytes: 0, leftCount: 0, isUnset: false };
  for await (const { entries, isUnset } of trash.pages({ path: pathOf(args.path("path")) })) {
    totals.isUnset = isUnset;
    for (const entry of entries) {
      totals.count++;
      totals.heldBytes += entry.heldBytes;
      await send(itemOf(entry));
    }
  }
  return totals;
}

/** A directory goes only when it has no entries, so each level can take a pass. */
async function empty(trash: UserTrash, { args, progress }: MountCall): Promise<TrashTotals> {
  const totals = { count: 0, heldBytes: 0, leftCount: 1 };
  for (let before = -1; totals.count > before && totals.leftCount > 0;) {
    [before, totals.leftCount] = [totals.count, 0];
    for await (const { entries, leftCount } of trash.pages({ action: "empty", path: pathOf(args.path("path")) })) {
      totals.count += entries.length;
      totals.heldBytes += entries.reduce((sum, { heldBytes }) => sum + heldBytes, 0);
      totals.leftCount += leftCount;
      progress({ doneCount: totals.count, totalCount: null });
    }
  }
  return totals;
}

function restore(trash: UserTrash, { args, progress }: MountCall): Promise<object> {
  const request = {
    path: args.path("path"),
    to: args.has("to") ? args.path("to") : null,
    id: args.has("id") ? args.text("id") : null,
    sinceSec: args.has("sinceSec") ? args.count("sinceSec") : null,
  };
  return new Restore(trash, request, progress).run();
}

export function trashMethods(parts: UserTrashParts, isReadOnly: boolean): CallMethods {
  const method = (run: (trash: UserTrash, call: MountCall) => Promise<object>, changes: boolean): CallMethods[string] => {
    return async (call) => {
      if (changes && isReadOnly) throw new CfsError("READ_ONLY", "this mount is read-only");
      await parts.vfs.whenDurable();
      return run(new UserTrash(parts, call), call);
    };
  };
  return { trashList: method(list, false), trashRestore: method(restore, true), trashEmpty: method(empty, true) };
}
