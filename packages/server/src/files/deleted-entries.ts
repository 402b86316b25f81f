/**
 * Finds entries of the trash for a caller without a mount.
 *
 * Invariants: each step reads a bounded part of the trash. A cursor has no name, because it can
 * point at an entry of another tenant.
 */
import type { BrowseTrashReply, DeletedEntry } from "@cfs/api";
import { CfsError, isDraftPath } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ListRules, PageQuery } from "@cfs/core/paging";
import type { Ports } from "@cfs/engine";
import { live, nameBytesMax } from "@cfs/namespace";
import type { TrashId } from "@cfs/namespace";
import type { ListedTrash, TrashPage, TrashQuery } from "@cfs/session/server";
import { batchRows } from "../lists/long-lists.ts";
import type { Batch, LongLists } from "../lists/long-lists.ts";
import { above, namesOf, spelled, wayTo } from "./reach.ts";
import type { Reach } from "./reach.ts";

/** A search by name reads the newest 20,000 entries. An id finds any. */
const searchPagesMax = 100;
const versionsMax = 50;
/** Each shard ends a page, so a small trash can have many. */
const listPagesMin = 4;
const listMs = 250;
const replyCharsMax = 200_000;
const lastName = "\xff".repeat(nameBytesMax) as Name;

export function entryIdOf({ ino, timeUs, parent }: TrashId): string {
  return [ino, timeUs, parent].map((number) => number.toString(36)).join("-");
}

export function parseEntryId(text: string, name: Name): TrashId {
  const numbers = /^[\da-z]+-[\da-z]+-[\da-z]+$/.test(text) ? text.split("-").map((part) => Number.parseInt(part, 36)) : [];
  const [ino = 0, timeUs = 0, parent = 0] = numbers;
  if (ino > 0 && parent > 0 && numbers.every(Number.isSafeInteger))
    return { ino: ino as InodeNumber, timeUs, parent: parent as InodeNumber, name };
  throw new CfsError("INVALID", "this is not the id of an entry of the trash", { details: { next: "see: cfs admin trash list" } });
}

export function deletedEntry(entry: ListedTrash): DeletedEntry {
  const { kind, sizeBytes, uid, removerUid, expiresMs } = entry;
  const deletedMs = Math.floor(entry.timeUs / 1000);
  return { id: entryIdOf(entry), path: spelled(entry.path), kind, sizeBytes, uid, removerUid, deletedMs, expiresMs };
}

export function trashPage({ trash }: Ports<"trash">, query: Partial<Pick<TrashQuery, "path" | "parent" | "after">>): Promise<TrashPage> {
  return trash.answer({ action: "list", caller: { uid: 0, gid: 0, groups: [] }, path: "", parent: 0, after: null, ...query });
}

/** The entries that had this path, the newest first. */
export async function deletedAt(reach: Reach, path: string, budget: { pages: number } = { pages: searchPagesMax }): Promise<ListedTrash[]> {
  const parent = path === reach.top ? null : await directoryOf(reach, above(path), budget);
  const name = namesOf(path).at(-1);
  const found: ListedTrash[] = [];
  if (parent === null) return found;
  let after: TrashId | null = null;
  do {
    const page: TrashPage = await trashPage(reach.engine, { parent: parent.ino, after });
    found.push(...page.entries.filter((entry) => entry.name === name && entry.timeUs >= reach.sinceMs * 1000));
    after = page.next;
  } while (after !== null && found.length < versionsMax && --budget.pages > 0);
  return found.slice(0, versionsMax).map((entry) => ({ ...entry, path }));
}

/** The live directory with this path, or else the newest deleted one. */
async function directoryOf(reach: Reach, path: string, budget?: { pages: number }): Promise<{ ino: InodeNumber; isLive: boolean } | null> {
  const { end } = await wayTo(reach.engine, live, path);
  if (end?.kind === "directory") return { ino: end.ino, isLive: true };
  const deleted = (await deletedAt(reach, path, budget)).find(({ kind }) => kind === "directory");
  return deleted === undefined ? null : { ino: deleted.ino, isLive: false };
}

/**
 * The directory itself comes first, because that needs no search. A cursor is an id in that pass,
 * and has a "+" in front during the search below it.
 */
export async function listDeleted(reach: Reach, path: string, cursor: string): Promise<BrowseTrashReply> {
  let isBelow = cursor.startsWith("+");
  const id = cursor.slice(Number(isBelow));
  let after = id === "" ? null : parseEntryId(id, lastName);
  const directory = await directoryOf(reach, path);
  const entries: DeletedEntry[] = [];
  if (directory === null) return { entries, next: "", isUnset: false };
  let chars = 0;
  const paused = (at: TrashId | null): BrowseTrashReply => ({
    entries,
    next: `${isBelow ? "+" : ""}${at === null ? "" : entryIdOf(at)}`,
    isUnset: false,
  });
  const untilMs = performance.now() + listMs;
  for (let pageCount = 0; pageCount < listPagesMin || performance.now() < untilMs; pageCount++) {
    const page = await trashPage(reach.engine, isBelow ? { path, after } : { parent: directory.ino, after });
    const wanted = isBelow
      ? page.entries.filter((entry) => entry.isParentLive && entry.parent !== directory.ino && entry.path !== path)
      : page.entries.map((entry) => ({ ...entry, path: `${path}/${entry.name}` }));
    for (const entry of wanted.filter((one) => one.timeUs >= reach.sinceMs * 1000 && !isDraftPath(one.path))) {
      const shown = deletedEntry(entry);
      entries.push(shown);
      chars += shown.path.length + 200;
      if (chars > replyCharsMax) return paused(entry);
    }
    if (page.next === null && (isBelow || !directory.isLive)) return { entries, next: "", isUnset: page.isUnset };
    // The entries of one directory follow each other, so the search can jump over the rest of them.
    const isSkipped =
      isBelow &&
      page.entries.some(({ parent, isParentLive }) => parent === page.next?.parent && (!isParentLive || parent === directory.ino));
    after = page.next !== null && isSkipped ? { ...page.next, timeUs: 0, name: lastName } : page.next;
    isBelow ||= after === null;
  }
  return paused(after);
}

const rules: ListRules<DeletedEntry> = {
  textOf: ({ path }) => path,
  keyOf: ({ deletedMs, id, path }) => [-deletedMs, id, path.slice(path.lastIndexOf("/"))],
  orders: { path: (one) => one.path, size: (one) => one.sizeBytes, owner: (one) => one.uid, deleted: (one) => one.deletedMs },
};

export async function deletedPage(reach: Reach, lists: LongLists, path: string, query: PageQuery): Promise<BrowseTrashReply> {
  // Only a scan that ends within this call sets it, as that of an empty trash does.
  let isUnset = false;
  async function* batches(): AsyncGenerator<Batch<DeletedEntry>, void, void> {
    let cursor = "";
    do {
      const step = await listDeleted(reach, path, cursor);
      [cursor, isUnset] = [step.next, step.isUnset];
      // A step that pauses has read about so many or more, also if none lay below the path.
      yield { rows: step.entries, readCount: Math.max(step.entries.length, cursor === "" ? 0 : listPagesMin * batchRows) };
    } while (cursor !== "");
  }
  const { rows, page } = await lists.page({ id: `trash ${path}`, tenantId: reach.tenantId, rules, batches }, query);
  return { entries: rows, next: "", isUnset, page };
}
