/**
 * Searches the live state for the name of an inode, because inodes do not know their names. It is
 * for reports to people: it changes nothing, and gives up when its budget is spent.
 */
import { shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { KvState } from "../state/kv-state.ts";
import { listDirectory } from "../state/state-scans.ts";
import * as keys from "../format/keys.ts";

export interface SearchBudget {
  /** Directory entries that may still be read. */
  entries: number;
}

const pageEntries = 1_000;
/** A scan costs as much as so many entries, also when it finds none. */
const scanEntries = 20;

/** The directories that have entries: those of one slot, or all of the shard. */
export async function* directoriesOf(state: KvState, slot: number | null, budget: SearchBudget): AsyncGenerator<InodeNumber> {
  const isWanted = (directory: InodeNumber): boolean => slot === null || shardKeyOf(directory) === slot;
  const changed = new Set(state.changedDirectories().filter(isWanted));
  yield* changed;
  const { begin, end } = keys.kindRange("D");
  const { kv } = state.direntScanParts(0 as InodeNumber);
  for (let from = begin; budget.entries > 0;) {
    const page = await kv.scan({ begin: from, end, limit: pageEntries });
    budget.entries -= scanEntries + page.length;
    const parents = [...new Set(page.map(({ key }) => keys.parseDirentKey(key).parent))];
    yield* parents.filter((parent) => isWanted(parent) && !changed.has(parent));
    const last = parents.at(-1);
    if (last === undefined || page.length < pageEntries) return;
    from = keys.direntKeyEnd(last);
  }
}

/** One of the names that the inode has in the directory. */
export async function nameIn(state: KvState, parent: InodeNumber, ino: InodeNumber, budget: SearchBudget): Promise<Name | null> {
  for (let cookie: number | undefined = 0; cookie !== undefined && budget.entries > 0;) {
    const page = await listDirectory(state, parent, cookie, pageEntries);
    budget.entries -= scanEntries + page.length;
    const found = page.find((entry) => entry.ino === ino);
    if (found !== undefined) return found.name;
    cookie = page.length < pageEntries ? undefined : page.at(-1)?.cookie;
  }
  return null;
}
