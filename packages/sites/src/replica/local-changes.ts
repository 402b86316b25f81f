/** A quick look at what has changed here since our last round. It takes no lease from programs. */
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { ChangedRecord, HistoryPage, HistoryPosition } from "@cfs/namespace";
import { nullOn } from "./contents.ts";
import { dataBytesOf, isConflictId } from "./item-format.ts";
import { SharedTree } from "./shared-tree.ts";
import type { Site } from "./site.ts";

/** Behind so many changes anywhere, a new round is cheaper than the next look. */
const versionsMax = 1_024;
const weighedMax = 2_000;

/** The first changes inside, or of the name of the directory itself. Null if there is none. */
export async function localChanges({ ports, store, conflicts }: Site, base: SharedTree): Promise<ChangedRecord[] | null> {
  const isInside = async (ino: InodeNumber): Promise<boolean> => (await base.directory(ino)) !== null;
  const counts = async (record: ChangedRecord): Promise<boolean> => {
    if (record.kind === "inode") return (await store.isPaired(record.ino)) && (await base.placeOf(await base.inode(record.ino))) !== null;
    // The name of the shared directory is outside, and an empty one leaves no other trace.
    if (record.older?.ino === base.root) return true;
    return record.parent === conflicts.ino ? isConflictId(record.name) : !base.isHidden(record) && isInside(record.parent);
  };
  const found: ChangedRecord[] = [];
  let [from, readCount]: [HistoryPosition | null, number] = [null, 0];
  do {
    const { records, ...page }: HistoryPage = await ports.history.changes({ older: base.cut, newer: live }, from);
    const verdicts = await Promise.all(records.map(counts));
    found.push(...records.filter((_, index) => verdicts[index] === true));
    readCount += page.readCount;
    from = page.next;
  } while (from !== null && readCount < versionsMax);
  return from === null && found.length === 0 ? null : found;
}

/** Whether the older snapshot has data of shared files that the newer one lacks. */
export async function holdsData({ ports, store }: Site, older: SharedTree, newer: SharedTree): Promise<boolean> {
  const hasLost = async (ino: InodeNumber): Promise<boolean> => {
    const before = (await store.isPaired(ino)) ? await older.inode(ino) : null;
    if (before === null || !before.hasExtents) return false;
    const inode = await newer.inode(ino);
    if (inode === null || inode.sizeBytes < before.sizeBytes) return true;
    const { spans } = await newer.contents.since(older.contents, before, inode);
    return spans.some(({ offsetBytes }) => offsetBytes < before.sizeBytes);
  };
  let from: HistoryPosition | null = null;
  do {
    const page: HistoryPage = await ports.history.changes({ older: older.cut, newer: newer.cut }, from);
    for (const record of page.records) {
      // An inode that is gone has no record of its own.
      const ino = record.kind === "inode" ? record.ino : record.older?.ino;
      if (ino !== undefined && (await hasLost(ino).catch(nullOn("STALE_HANDLE"))) === true) return true;
    }
    from = page.next;
  } while (from !== null);
  return false;
}

/** At least so many bytes wait. This does read live inodes, so it is for rare calls. */
export async function weighChanges({ ports }: Site, base: SharedTree, records: readonly ChangedRecord[]): Promise<number> {
  const now = new SharedTree(ports, base.root, live);
  let [bytes, left] = [0, weighedMax];
  const weigh = async (record: ChangedRecord): Promise<void> => {
    const ino = record.kind === "inode" ? record.ino : (record.newer?.ino ?? null);
    const [older, newer] = await Promise.all([base.inode(ino), now.inode(ino)]);
    if (newer === null || (older !== null && (record.kind === "name" || newer.kind !== "file"))) return;
    bytes += older === null ? newer.allocatedBytes : dataBytesOf((await now.contents.since(base.contents, older, newer)).spans);
    for await (const { entries } of now.walk(newer.ino)) {
      for (const { inode } of entries) bytes += inode.allocatedBytes;
      if ((left -= entries.length) <= 0) return;
    }
  };
  for (const record of records) if (left-- > 0) await weigh(record).catch(nullOn("STALE_HANDLE"));
  return bytes;
}
