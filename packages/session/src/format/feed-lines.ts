/** The JSON of the feed, as `cfs watch` and webhooks give it: without fields that do not apply. */
import { unknownUid } from "@cfs/namespace";
import type { FeedPage, WatchEvent } from "@cfs/namespace";

export type FeedLine = Pick<WatchEvent, "kind" | "position"> & Partial<WatchEvent>;

/** A gap is a line of the kind "gap". */
export function linesOfPage({ events, isGap, next }: Pick<FeedPage<WatchEvent>, "events" | "isGap" | "next">): FeedLine[] {
  const applies = ([name, value]: [string, unknown]): boolean =>
    value !== "" && value !== false && !(name === "uid" && value === unknownUid);
  const lines = events.map((event) => Object.fromEntries(Object.entries(event).filter(applies)) as FeedLine);
  return isGap ? [...lines, { kind: "gap", position: next }] : lines;
}
