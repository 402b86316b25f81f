/** Bugs that the family "writers" must notice. */
import type { SessionClient } from "@cfs/session/client";
import type { MountRules } from "../mount/mount-rules.ts";

export const plantedWriterBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** The kernel keeps the names of an inode that another mount has taken. */
  kernelKeepsNames: { hiddenFromKernel: ["namesOf", "entry"] },
  /** It keeps attributes and pages. */
  kernelKeepsInodes: { hiddenFromKernel: ["attributes", "inode", "pages"] },
  /** A mount takes each name that it has guessed for missing. */
  guessedNamesAreMissing: { session: guessedNamesAreMissing },
};

function guessedNamesAreMissing(session: SessionClient): void {
  const fetch = session.fetchName.bind(session);
  session.fetchName = async (...what) => (await fetch(...what)).map((answer, at) => (at === 0 ? answer : { ...answer, found: null }));
}
