/** How an entry enters the log of a leader: a proposal, a configuration, or an empty one. */
import { assert } from "@cfs/core";
import type { Core } from "./core.ts";
import { type Entry, entryBytes, type EntryKind, entryKinds } from "./entry.ts";

/** Leader: one more entry of its own term. */
export function appendOwn(core: Core, kind: EntryKind, data: Uint8Array): number {
  assert(core.isLeader, "only a leader makes entries");
  const entry: Entry = { term: core.term, index: core.log.lastIndex + 1, kind, data };
  const entries = [entry];
  core.log.append(entries);
  core.uncommittedBytes += entryBytes(entry);
  core.areAppendsDue = true;
  if (kind !== entryKinds.command) core.favoured = null;
  if (kind === entryKinds.configuration && core.history.append(entries)) core.syncProgress();
  return entry.index;
}
