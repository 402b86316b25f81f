/** Shows the groups what native code has made durable for them. */
import { assert } from "@cfs/core";
import type { LentRecord } from "@cfs/storage";
import type { Entry } from "raft-ts";
import type { GroupEntries } from "../group-entries.ts";
import type { GroupId } from "../group-log.ts";
import { decodeGroupRecords } from "../group-record-format.ts";
import type { PayloadFiles } from "./payload-files.ts";

/** Returns the new entries of each group. */
export function adoptRecords(
  records: readonly LentRecord[],
  groups: ReadonlyMap<GroupId, GroupEntries>,
  payloads: PayloadFiles,
): Map<GroupId, Entry[]> {
  const adopted = new Map<GroupId, Entry[]>();
  for (const { fileId, offsetBytes, head, payloadBytes } of records) {
    decodeGroupRecords(head, (record) => {
      const { group } = record;
      const entries = groups.get(group);
      assert(entries !== undefined, "a lent group is in the log");
      if (record.type === "payload") {
        entries.setPayload(record.index, { term: record.term, fileId, offsetBytes, sizeBytes: payloadBytes });
        return payloads.add(fileId, group, record.index);
      }
      assert(record.type === "entry" && record.entry.index === entries.lastIndex + 1, "native code only continues a log");
      entries.append(record.entry, fileId);
      if (!adopted.has(group)) adopted.set(group, []);
      adopted.get(group)?.push(record.entry);
    });
  }
  return adopted;
}
