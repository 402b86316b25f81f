/**
 * Where each byte of the drives is, in the terms of a user. Pure.
 *
 * Snapshots and the trash count file data before compression, so their parts are estimates. They
 * are taken out of the stored data that is in use.
 * Invariant: no part is negative, and the parts add up to the total.
 */
import type { SpacePart } from "@cfs/api";
import type { SpaceReport } from "@cfs/drives";

export interface HeldBytes {
  readonly snapshots: number;
  readonly trash: number;
  /** The sizes of the files that exist. They may share their data with the trash. */
  readonly files?: number;
}

export function spaceParts(space: SpaceReport, held: HeldBytes): SpacePart[] {
  const stored = space.liveBytes + space.deadBytes + space.parityBytes;
  // The sums also count fragments on missing drives, and data that only the bucket has.
  const onDrives = Math.max(0, stored - space.absentBytes);
  const data = Math.min(onDrives, space.liveBytes + space.deadBytes);
  const garbage = Math.min(data, space.deadBytes);
  const snapshots = Math.min(data - garbage, held.snapshots);
  const share = held.trash / Math.max(1, held.trash + (held.files ?? 0));
  const trash = Math.min(Math.round((data - garbage - snapshots) * share), held.trash);
  const parts: readonly (readonly [SpacePart["name"], number, string])[] = [
    ["files", data - garbage - snapshots - trash, "data of the files that exist, after compression"],
    ["snapshots", snapshots, "data that only snapshots hold"],
    ["trash", trash, "the share of the files in the trash"],
    ["garbage", garbage, "deleted data that waits for compaction"],
    ["parity", onDrives - data, "parity, copies and checksums"],
    ["journal", space.journalBytes, "all copies of the journal, with the newest small writes"],
    ["metadata", space.stateBytes, "all copies of names and attributes, with files of up to 4 KiB"],
    ["other", space.otherBytes, "files of other programs, and data that was just deleted"],
    ["reserve", space.reserveBytes, "kept free for deletes, compaction and rebuilds"],
    ["free", space.freeBytes + space.preparedBytes, "for new data and its parity"],
  ];
  // Journal and state are measured at another moment than the drives.
  let leftBytes = space.rawTotalBytes;
  return parts.map(([name, wanted, meaning]) => {
    const bytes = name === "free" ? leftBytes : Math.max(0, Math.min(leftBytes, Math.round(wanted)));
    leftBytes -= bytes;
    return { name, bytes, meaning };
  });
}
