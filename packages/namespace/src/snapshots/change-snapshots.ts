/**
 * changeSnapshots: cuts come and go, snapshots and schedules get their records, and versions are
 * given up.
 *
 * Invariant: `sweep` judges by itself, so no sender can remove a version that a kept cut needs.
 */
import { unreachable } from "@cfs/core";
import { Accounts } from "../content/accounting.ts";
import { inodeKey, ownerOfKey, parseRegionKey } from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import { setHome } from "../names/homes.ts";
import { isOwnInode } from "../names/placement.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { regionOf } from "./region-versions.ts";
import type { ChangeSnapshots, Snapshot, SnapshotChange, VersionId } from "./snapshot-records.ts";
import type { Versions } from "./versions.ts";

/** Whether a kept cut reads this version, and is younger than its inode. */
export function isVersionNeeded(state: Pick<State, "inode">, versions: Versions, id: VersionId): boolean {
  const cut = versions.cutsOf(id).at(-1);
  if (cut === undefined) return false;
  const ino = ownerOfKey(id.key);
  const version = versions.at(0, inodeKey(ino));
  const inode = version instanceof Uint8Array ? decodeInode(version) : state.inode(ino);
  return inode !== null && (inode.born ?? 0) < cut;
}

function giveUp(content: ContentState, ids: readonly VersionId[], mark: "trimmed" | null, isDue: (id: VersionId) => boolean): Outcome {
  const { versions } = content;
  const accounts = new Accounts(content);
  for (const id of ids) {
    if (!versions.marksOf(id.key).some(({ cut }) => cut === id.cut) || !isDue(id)) continue;
    const extents = id.key.startsWith("E") ? regionOf(versions.get(id)).extents : [];
    if (extents.length > 0) accounts.enter(ownerOfKey(id.key), parseRegionKey(id.key).index);
    for (const { source, lengthBytes } of extents) accounts.release(source, lengthBytes);
    versions.set(id, mark);
  }
  accounts.finish(null);
  return done;
}

function add(versions: Versions, snapshot: Snapshot): Outcome {
  if (versions.snapshot(snapshot.name) !== null) return fail("EXISTS");
  if (!versions.cuts.kept.includes(snapshot.cut)) return fail("INVALID");
  versions.setSnapshot(snapshot.name, snapshot);
  return done;
}

function drop(versions: Versions, cuts: readonly number[]): Outcome {
  const { kept, dropped } = versions.cuts;
  const leaving = new Set(cuts.filter((cut) => kept.includes(cut)));
  versions.changeCuts({ kept: kept.filter((cut) => !leaving.has(cut)), dropped: [...dropped, ...leaving].sort((a, b) => a - b) });
  return done;
}

/** A home is only a hint, so it changes without a version. */
function adopt(state: State, content: ContentState, { names }: SnapshotChange & { readonly kind: "adopt" }): Outcome {
  const isOwn = isOwnInode(content);
  if (names.length === 0) content.versions.changeCuts({ isAdopted: true });
  for (const { parent, name } of names) {
    const dirent = isOwn(parent) ? state.dirent(parent, name) : null;
    const inode = dirent !== null && isOwn(dirent.ino) ? state.inode(dirent.ino) : null;
    if (inode === null || inode.home !== undefined) continue;
    content.changeHint(inode);
    setHome(state, inode, parent, name);
  }
  return done;
}

export function changeSnapshots(state: State, { change }: ChangeSnapshots): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  const { versions } = content;
  const { kept, dropped, lastReserved } = versions.cuts;
  switch (change.kind) {
    case "reserve":
      if (change.cut <= lastReserved) return fail("EXISTS");
      versions.changeCuts({ lastReserved: change.cut });
      return done;
    case "keep":
      if (change.cut <= Math.max(versions.newest, dropped.at(-1) ?? 0)) return fail("EXISTS");
      versions.changeCuts({ kept: [...kept, change.cut] });
      return done;
    case "add":
      return add(versions, change.snapshot);
    case "remove":
      if (versions.snapshot(change.name) === null) return fail("NOT_FOUND");
      if (versions.snapshot(change.name)?.lock !== undefined) return fail("NOT_PERMITTED");
      versions.setSnapshot(change.name, null);
      return done;
    case "drop":
      return drop(versions, change.cuts);
    case "sweep":
      return giveUp(content, change.versions, null, (id) => !isVersionNeeded(state, versions, id));
    case "swept":
      versions.changeCuts({ dropped: dropped.filter((cut) => cut !== change.cut) });
      return done;
    case "trim":
      return giveUp(content, change.versions, "trimmed", ({ key }) => key.startsWith("E") || key.startsWith("F"));
    case "adopt":
      return adopt(state, content, change);
    case "schedule":
      versions.setSchedule(change.schedule.root, change.schedule);
      return done;
    case "unschedule":
      versions.setSchedule(change.root, null);
      return done;
    default:
      return unreachable(change, "change of snapshots");
  }
}
