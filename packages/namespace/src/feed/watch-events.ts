/**
 * Events as one user gets them: with paths, and only below the path that it watches.
 *
 * Invariant: an event has only names that its user could have listed at that moment. Nobody
 * gets the events of a draft, so the rename that finishes one is a creation.
 */
import { isDraftPath, shownInode } from "@cfs/core";
import type { Caller } from "../commands.ts";
import type { BatchReader } from "./batch-reader.ts";
import { maySee } from "./event-places.ts";
import type { EventPlaces, NamePlace } from "./event-places.ts";
import type { FeedEvent } from "./feed-records.ts";

export interface WatchQuery {
  readonly caller: Caller;
  /** As bytes, and empty for the root. It need not exist. */
  readonly path: string;
  /** A position, "t" and a time in milliseconds, or empty for the present. */
  readonly since: string;
}

/** Fields that do not apply are empty. */
export interface WatchEvent {
  /** The events behind this one begin here. */
  position: string;
  readonly timeMs: number;
  /** created, linked, renamed, exchanged, deleted, written or attributes. */
  readonly kind: string;
  readonly type: string;
  /** From the root of the file system. Only root gets events whose path was not found. */
  readonly path: string;
  /** The exact bytes of a path that is not UTF-8. */
  readonly pathBase64: string;
  /** The name of that moment is not known, and the path is one that the file has now. */
  readonly isPathLater: boolean;
  readonly from: string;
  readonly fromBase64: string;
  readonly inode: number;
  /** Who has made the change. Only root is told. */
  readonly uid: number;
}

export interface FeedPage<Event> {
  readonly events: readonly Event[];
  /** Where to go on. */
  readonly next: string;
  /** Events before `next` are lost. Such a page has none. */
  readonly isGap: boolean;
  /** All that was durable by then has been given; 0 while more is waiting. */
  readonly completeUntilMs: number;
}

/** Also what a kernel that allows id-mapped mounts gives for some calls. */
export const unknownUid = 0xffff_ffff;

function textsOf(place: NamePlace | null): [text: string, base64: string] {
  const bytes = Buffer.from(place === null ? "" : place.path || "/", "latin1");
  const text = bytes.toString();
  return [text, !text.includes("\ufffd") ? "" : bytes.toString("base64")];
}

const isWithin = (path: string, top: string): boolean => path.startsWith(top) && (path.length === top.length || path[top.length] === "/");

/** A rename of which the user may see one side is what that side looks like. */
function kindOf({ kind, isExchange }: FeedEvent, to: NamePlace | null, from: NamePlace | null): string {
  if (kind !== "renamed") return kind;
  if (to !== null && from !== null) return isExchange ? "exchanged" : kind;
  return to !== null || isExchange ? "created" : "deleted";
}

/** Null if it is not for this query. Throws FeedGap. */
export async function watchEventOf(
  { reader, places }: { readonly reader: BatchReader; readonly places: EventPlaces },
  event: FeedEvent,
  { caller, path: top }: Omit<WatchQuery, "since">,
): Promise<WatchEvent | null> {
  if (event.kind === "accessed") return null;
  const isDraft = (place: NamePlace | null): boolean => place !== null && isDraftPath(place.path);
  const visible = (place: NamePlace | null): NamePlace | null =>
    place !== null && !isDraft(place) && maySee(caller, place) ? place : null;
  const isRename = event.kind === "renamed";
  const newPlace = await places.ofName(reader, event.directory, event.name, event.ino);
  const oldPlace = isRename ? await places.ofName(reader, event.fromDirectory, event.fromName, event.ino) : null;
  const [to, from] = [visible(newPlace), visible(oldPlace)];
  if (isDraft(newPlace) && from === null) return null;
  const isWanted = (place: NamePlace | null): boolean =>
    place !== null && (isWithin(place.path, top) || (isRename && isWithin(top, place.path)));
  if (!isWanted(to) && !isWanted(from) && !(caller.uid === 0 && top === "")) return null;
  const [path, pathBase64] = textsOf(to ?? from);
  const [fromText, fromBase64] = textsOf(to && from);
  const isOther = event.isExchange && to === null;
  return {
    position: "",
    timeMs: event.timeMs,
    kind: kindOf(event, to, from),
    type: isOther ? "" : event.type,
    path,
    pathBase64,
    isPathLater: to?.isSearched === true,
    from: fromText,
    fromBase64,
    inode: shownInode(isOther && event.replacedIno !== 0 ? event.replacedIno : event.ino),
    uid: caller.uid === 0 ? event.uid : unknownUid,
  };
}
