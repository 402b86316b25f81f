/**
 * Takes a directory out of the tree at once, on the coordinator (docs/internals/discards.md).
 *
 * Invariant: one rename decides, and no check reads what lies below the directory.
 */
import { bucketFolder, CfsError, discardsInode, isDraftPath, rootInode, Serial, serviceFolderOn } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, isCached, isKeptTop, isStash, live, lostFoundNames } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { shownName } from "../../shards/views/paths.ts";
import type { Quotas } from "../quotas/quotas.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import { directoryAt, isAtOrBelow } from "../../shards/views/view-paths.ts";
import type { Directory } from "../../shards/views/view-paths.ts";
import { isTopAt } from "../trees/tops.ts";
import { namePages } from "../../shards/walk/pages.ts";
import { discardedName, DiscardSteps, placeOf } from "./discard-steps.ts";
import type { DiscardStepsParts } from "./discard-steps.ts";
import { Discarder } from "./discarder.ts";
import { SettledDirectories } from "./settled-directories.ts";
import type { SettledDirectoriesParts } from "./settled-directories.ts";

export interface DiscardsParts extends SettledDirectoriesParts, Pick<DiscardStepsParts, "leases" | "clock"> {
  readonly snapshots: Pick<Snapshots, "flushMounts">;
  readonly quotas: Pick<Quotas, "hide">;
}

/** Both are bytes. */
export interface Discarded {
  readonly path: string;
  /** Where the tree lies until it is deleted. */
  readonly place: string;
}

function refuse(code: CfsError["code"], problem: string, next: string): never {
  throw new CfsError(code, problem, { details: { next } });
}

export class Discards {
  readonly worker: Discarder;
  readonly settled: SettledDirectories;
  readonly #parts: DiscardsParts;
  readonly #steps: DiscardSteps;
  readonly #turns = new Serial();

  constructor(parts: DiscardsParts) {
    this.#parts = parts;
    this.#steps = new DiscardSteps(parts);
    this.settled = new SettledDirectories(parts);
    this.worker = new Discarder({ ...parts, steps: this.#steps, settled: this.settled });
  }

  /** Durable when it resolves. `text` is a path from the root of the file system. */
  async discard(text: string): Promise<Discarded> {
    const { views, snapshots, trash } = this.#parts;
    // The path then means what programs see.
    await snapshots.flushMounts();
    // An entry that is judged later would count as a part of the discard, and be purged.
    if (trash.roots.length > 0) await trash.whenJudged();
    return this.#turns.run(async () => {
      const directory = await directoryAt(views, live, text);
      const { root: ino, path } = directory;
      const changed = (): never =>
        refuse("AGAIN", `a program has moved ${shownName(path)} meanwhile, so nothing was discarded`, "try again");
      const inode = (await views.inode(live, ino)) ?? changed();
      await this.#mustAllow(directory, inode);
      await this.#steps.makeFolder();
      const top = { ino, name: path.slice(path.lastIndexOf("/") + 1) as Name, kind: "directory" } as const;
      const isMoved = await this.#steps.move(inode.parent as InodeNumber, top).catch((reason: unknown) => {
        if (CfsError.from(reason).code !== "NOT_PERMITTED") throw reason;
        refuse("NOT_PERMITTED", `${shownName(path)} or its parent is immutable or append-only`, "take the flag away with chattr");
      });
      if (!isMoved) changed();
      this.#parts.quotas.hide(ino);
      return { path, place: await placeOf(views, discardedName(top)) };
    });
  }

  /** A discarded directory stays in its tree, so a new tenant there could read what is left. */
  async mustBeOverIn({ root, path }: Directory): Promise<void> {
    const { shards, views } = this.#parts;
    if ((await views.inode(live, discardsInode)) === null) return;
    for await (const { items } of namePages(views, live, { ino: discardsInode })) {
      for (const { ino, name } of items) {
        if (!shards.first.state.trees.isWithin((await views.inode(live, ino))?.tree, root)) continue;
        const problem = `${shownName(await placeOf(views, name))} was discarded from ${shownName(path)}, and is not deleted yet`;
        refuse("BUSY", problem, "wait for the discarder in: cfs admin workers; or choose a new directory");
      }
    }
  }

  /** The root has them, and so has the directory of each tenant. */
  async #isServiceFolder(names: readonly Name[]): Promise<boolean> {
    const isTop = (path: readonly Name[]): Promise<boolean> => isTopAt(this.#parts, path);
    if ((await serviceFolderOn(names, isTop)) !== null) return true;
    return lostFoundNames.includes(names.at(-1) as Name) && isTop(names.slice(0, -1));
  }

  async #mustAllow({ root, path }: Directory, inode: Inode): Promise<void> {
    const { views } = this.#parts;
    const shown = shownName(path);
    if (root === rootInode) refuse("NOT_PERMITTED", "the root of the file system cannot be discarded", "name a directory in it");
    const names = path.split("/").slice(1) as Name[];
    const isOwn = names.includes(bucketFolder as Name);
    if (isOwn || isDraftPath(path) || isStash(inode, names.at(-1) as Name) || (await this.#isServiceFolder(names)))
      refuse("NOT_PERMITTED", `${shown} belongs to cfs itself`, "use the command of the service that has made it");
    if (isCached(inode) && !isKeptTop(inode))
      refuse("NOT_PERMITTED", `${shown} lies in a cache, which nothing can leave`, "discard the whole cache, or use rm -r");
    if (hasOrigin(inode) && hasOrigin((await views.inode(live, inode.parent as InodeNumber)) ?? inode))
      refuse(
        "NOT_PERMITTED",
        `${shown} lies in an origin, which nothing can leave`,
        "delete its keys in the bucket, or discard the whole origin",
      );
    for (const [guarded, { what, next }] of this.settled.guarded())
      if (await isAtOrBelow(views, guarded, root)) refuse("NOT_PERMITTED", `${shown} ${guarded === root ? "is" : "has"} ${what}`, next);
  }
}
