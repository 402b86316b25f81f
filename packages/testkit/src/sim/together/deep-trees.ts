/** Work on trees of many small directories, such as source code. A file is one call. */
import { assert } from "@cfs/core";

import type { SimKernel } from "./sim-kernel.ts";
import type { Counted, WaitBed, Waits } from "./wait-bed.ts";

export type TreeWork = "stat" | "read" | "remove";

const [folderCount, fileCount] = [5, 5];

/** With a depth of 3 it has 156 directories and 780 files. Each file holds its path. */
export async function makeTree(kernel: SimKernel, top: string, depth = 3): Promise<void> {
  await kernel.mkdir(top);
  for (let at = 0; at < fileCount; at++) await kernel.writeFile(`${top}/f${at}`, Buffer.from(`${top}/f${at}`));
  for (let at = 0; at < folderCount && depth > 0; at++) await makeTree(kernel, `${top}/d${at}`, depth - 1);
}

/** As `du`, `tar` or `rm -r`. */
export function walkTree(bed: WaitBed, kernel: SimKernel, top: string, work: TreeWork): Promise<Waits> {
  const visit = async (path: string): Promise<void> => {
    if (work === "remove") await kernel.unlink(path);
    else if (work === "stat") assert(Number((await kernel.stat(path)).size) === path.length, "stat has the size");
    else assert((await kernel.readFile(path)).toString() === path, "a read returns what was written");
  };
  const walk = async (counted: Counted, folder: string): Promise<void> => {
    for (const name of await counted(kernel, () => kernel.list(folder), 0))
      await (name.startsWith("d") ? walk(counted, `${folder}/${name}`) : counted(kernel, () => visit(`${folder}/${name}`)));
    if (work === "remove") await counted(kernel, () => kernel.rmdir(folder), 0);
  };
  return bed.measure((counted) => walk(counted, top));
}
