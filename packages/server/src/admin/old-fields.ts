/** The deprecated fields of the status, which scripts for earlier releases read. */
import type { NodeDetails } from "./details.ts";

export function withOldFields(details: NodeDetails): object {
  const { journal, repair, reencode } = details;
  return {
    ...details,
    journal: { ...journal, lastIndex: journal.appliedIndex, durableIndex: journal.appliedIndex },
    repair: { ...repair, homeless: repair.unplaced },
    recode: { waiting: reencode.waiting, recoded: reencode.done, bytes: reencode.bytes },
  };
}
