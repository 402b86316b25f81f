/** Puts what has got a name on the list of files that may be due for a retention default. */
import { isTemporaryName, knowsDrafts } from "../drafts/draft-rules.ts";
import type { Arrival } from "../names/names.ts";
import { hasOrigin } from "../origins/origin-marks.ts";
import { rulesWithFoundArrivals } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, State } from "../state/state.ts";
import { isCached } from "./cache-marks.ts";

function isNewTo(content: ContentState, directory: Inode, arrival: Arrival): boolean {
  if (arrival.how === "found") return (content.superblock()?.rulesVersion ?? 1) >= rulesWithFoundArrivals;
  if (arrival.how !== "moved" || arrival.parent !== directory.ino) return true;
  return isTemporaryName(arrival.name) && knowsDrafts(content);
}

export function noteArrival(state: State, inode: Inode, directory: Inode, arrival: Arrival): void {
  const content = state.contentOf(inode.ino);
  if (content === null || content.keep.settings.defaults.length === 0 || isCached(inode) || hasOrigin(directory)) return;
  const hasFiles = inode.kind === "file" || inode.entryCount > 0;
  if (hasFiles && isNewTo(content, directory, arrival)) content.keep.arrived(inode.ino, directory.ino);
}
