/** Which kinds of handles each file has on this mount. The rules for pages depend on that. */
import type { InodeNumber } from "@cfs/core";

/** `mappable`: it reads and writes, so a map of it can change any page of the file. */
export type OpenUse = "mappable" | "cachedReader" | "cachedWriter" | "directWriter";

export class OpenUses {
  readonly #counts: Readonly<Record<OpenUse, Map<InodeNumber, number>>> = {
    mappable: new Map(),
    cachedReader: new Map(),
    cachedWriter: new Map(),
    directWriter: new Map(),
  };

  has(ino: InodeNumber, use: OpenUse): boolean {
    return this.#counts[use].has(ino);
  }

  filesWith(use: OpenUse): readonly InodeNumber[] {
    return [...this.#counts[use].keys()];
  }

  /** `change`: 1 for an open, and -1 for its close. */
  count(ino: InodeNumber, use: OpenUse, change: 1 | -1): void {
    const counts = this.#counts[use];
    const count = (counts.get(ino) ?? 0) + change;
    if (count > 0) counts.set(ino, count);
    else counts.delete(ino);
  }
}
