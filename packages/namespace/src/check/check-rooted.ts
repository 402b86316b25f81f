/**
 * Each directory hangs on the root. The links prove that each one has its name in its parent, and
 * that the parent exists. So only circles are left.
 *
 * A circle is found from its lowest number. A search therefore ends at the first lower number, and
 * most directories need none, because they are younger than their parent.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Inode } from "../state/records.ts";
import type { CheckRun } from "./check.ts";

const parentsMax = 50_000;

export function mayCloseCircle({ ino, kind, nlink, parent }: Inode): boolean {
  return kind === "directory" && nlink > 0 && parent >= ino && ino !== rootInode;
}

export class RootSearch {
  readonly #run: Pick<CheckRun, "peers" | "report">;
  readonly #parents = new Map<InodeNumber, InodeNumber | 0>();

  constructor(run: Pick<CheckRun, "peers" | "report">) {
    this.#run = run;
  }

  async check({ ino, parent }: Inode): Promise<void> {
    if (this.#parents.size > parentsMax) this.#parents.clear();
    const path = new Set([ino]);
    let at: InodeNumber | 0 = parent;
    while (at !== 0 && at > ino && !path.has(at)) {
      path.add(at);
      const above: InodeNumber | 0 = this.#parents.get(at) ?? (await this.#run.peers.parentOf(at));
      this.#parents.set(at, above);
      at = above;
    }
    if (at === ino) for (const member of path) this.#run.report("inode", member, "a directory cannot be reached from the root");
  }
}
