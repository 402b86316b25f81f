/** Bugs that the family "writers" must notice. */
import type { SessionClient } from "@cfs/session/client";
import type { MountRules } from "../mount/mount-rules.ts";

export const plantedWriterBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** The kernel keeps the names of an inode that another mount has taken. */
  kernelKeepsNames: { hiddenFromKernel: ["namesOf", "entry"] },
  /** It keeps attributes and pages. */
  kernelKeepsInodes: { hiddenFromKernel: ["attributes", "inode", "pages"] },
  /** A mount takes some names of a shared directory for missing. */
  leasedNamesAreMissing: { session: leasedNamesAreMissing },
};

function leasedNamesAreMissing(session: SessionClient): void {
  const fetch = session.fetchName.bind(session);
  session.fetchName = async (...what) => {
    const answer = await fetch(...what);
    return answer.leaseNumber % 4 === 0 ? { ...answer, found: null } : answer;
  };
}
