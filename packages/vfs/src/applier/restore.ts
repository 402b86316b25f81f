/** Makes a directory again what a snapshot has, at the path that it had then. */
import { CfsError, rootInode, serviceFolderRefusal } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { Applier } from "./applier.ts";
import { hasServiceFolder } from "./clearing.ts";
import { cloneFile } from "./clone.ts";
import { InodeCopies } from "./inode-copies.ts";
import { mustHaveNoOrigin, shownPath, wayTo } from "./tree-paths.ts";
import { walking } from "./walk.ts";
import type { ApplyOptions, ApplyResult } from "./walk.ts";

/**
 * The caller is root. Directories that are missing on the way are made as they were, but empty.
 * `keepPresent` is called with the target before anything in it changes. Resolves when all is
 * durable. With `fileName`, only that entry of `from` comes back, which is no directory.
 */
export function restore(
  options: ApplyOptions,
  from: Inode,
  keepPresent: (target: InodeNumber, path: readonly Name[]) => Promise<void>,
  fileName?: Name,
): Promise<ApplyResult> {
  const { tree, source } = options;
  return walking(options, from, async (walk) => {
    const copies = new InodeCopies(walk);
    const path: Name[] = [];
    let to = rootInode;
    for (const { name, inode: old } of await wayTo(source, from.ino)) {
      path.push(name);
      if (await hasServiceFolder(tree, { parent: to, name })) throw serviceFolderRefusal(shownPath(path));
      let present = await tree.child(to, name);
      if (present === null) {
        present = await copies.make(old, { parent: to, name });
        await copies.copyAttributes(old, present.ino);
      } else if (present.kind !== "directory") {
        const next = "move it away, or restore to another place with --to";
        throw new CfsError("NOT_DIRECTORY", `${shownPath(path)} is a ${present.kind} now`, { details: { next } });
      }
      mustHaveNoOrigin(present, shownPath(path));
      to = present.ino;
    }
    await walk.settle();
    if (fileName !== undefined) {
      const file = await source.child(from.ino, fileName);
      const shown = shownPath([...path, fileName]);
      if (file === null || file.kind === "directory") throw new CfsError("NOT_FOUND", `the snapshot has no file ${shown}`);
      const isTaken = (await tree.child(to, fileName)) !== null;
      if (isTaken) await keepPresent(to, path);
      return cloneFile(walk, file, { parent: to, name: fileName }, shown, isTaken);
    }
    await keepPresent(to, path);
    await new Applier(walk, { from, to, isRestore: true }).run(null);
  });
}
