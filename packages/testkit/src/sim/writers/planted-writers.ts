/** Bugs that the family "writers" must notice. */
import type { MountRules } from "../mount/mount-rules.ts";

export const plantedWriterBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** The kernel keeps the names of an inode that another mount has taken. */
  kernelKeepsNames: { hiddenFromKernel: ["namesOf", "entry"] },
  /** It keeps attributes and pages. */
  kernelKeepsInodes: { hiddenFromKernel: ["attributes", "inode", "pages"] },
};
