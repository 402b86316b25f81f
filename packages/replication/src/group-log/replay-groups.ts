/** Reads the journal from its begin, and gives each group its entries and payloads. */
import { CfsError } from "@cfs/core";
import type { Journal } from "@cfs/storage";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupId } from "../group-log.ts";
import { decodeHead } from "./compressed-head.ts";
import { GroupReplay } from "../group-replay.ts";
import type { PayloadFiles } from "./payload-files.ts";

export async function replayGroups(journal: Journal, groups: Map<GroupId, GroupEntries>, payloads: PayloadFiles): Promise<void> {
  const replay = new GroupReplay();
  const { beginIndex } = journal;
  await journal.replay(beginIndex, ({ fileId, recordOffsetBytes, head, payload }) => {
    decodeHead(head, (record) => replay.take(record, fileId, recordOffsetBytes, payload.length));
  });
  const beginFileId = journal.files().find(({ lastIndex }) => lastIndex >= beginIndex)?.fileId ?? journal.space.currentFileId;
  for (const [group, entries] of replay.finish()) {
    groups.set(group, entries);
    const missing = new Set<number>();
    for (const [index, { fileId }] of entries.payloads) {
      if (journal.hasFile(fileId)) payloads.add(fileId, group, index, Math.max(fileId, beginFileId));
      else if (index < entries.firstIndex) missing.add(fileId);
      else throw new CfsError("CORRUPT", `file ${fileId} of the log is missing: it holds the payload of entry ${index} of group ${group}`);
    }
    for (const fileId of missing) entries.payloads.deleteFile(fileId);
  }
}
