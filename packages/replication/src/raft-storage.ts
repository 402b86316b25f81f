/** The durable entries of a group, as raft-ts reads them. */
import type { LogStorage } from "raft-ts";
import type { GroupEntries } from "./group-entries.ts";

export function raftStorage(entries: GroupEntries, appliedIndex: number, sources: Pick<LogStorage, "snapshot" | "compacted">): LogStorage {
  return {
    initial: () => {
      const { hardState, configuration } = entries;
      return { hardState: { ...hardState, commit: Math.max(hardState.commit, appliedIndex) }, configuration };
    },
    get firstIndex() {
      return entries.firstIndex;
    },
    get lastIndex() {
      return entries.lastIndex;
    },
    term: (index) => entries.term(index),
    entries: (begin, end, bytesMax) => entries.entries(begin, end, bytesMax),
    ...sources,
  };
}
