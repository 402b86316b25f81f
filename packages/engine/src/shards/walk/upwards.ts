/** The way from a directory towards the root: its name, and the setting that it inherits. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Views } from "../views/views.ts";
import { namePages } from "./pages.ts";

/** Damage can close a circle of directories. */
const depthMax = 100_000;

/** At or above the directory. `known` keeps the answer for each directory on the way. */
export async function nearestSetting<Setting>(
  views: Pick<Views, "inode">,
  directory: InodeNumber,
  settingOf: (directory: InodeNumber) => Setting | undefined,
  known: Map<InodeNumber, Setting | null>,
): Promise<Setting | null> {
  const way: InodeNumber[] = [];
  let found: Setting | null | undefined;
  for (let at: InodeNumber | 0 = directory; at !== 0 && way.length < depthMax;) {
    found = known.has(at) ? known.get(at) : settingOf(at);
    if (found !== undefined || at === rootInode) break;
    way.push(at);
    at = (await views.inode(live, at))?.parent ?? 0;
  }
  for (const ino of way) known.set(ino, found ?? null);
  return found ?? null;
}

type Placed = Pick<Inode, "ino" | "parent" | "home">;

/** A directory of an earlier release can lack its home, but it knows its parent. */
export async function nameOfDirectory(views: Pick<Views, "list" | "nameInHome">, cut: number, inode: Placed): Promise<Name | null> {
  const name = await views.nameInHome(cut, inode);
  if (name !== null || inode.parent === 0) return name;
  for await (const { items } of namePages(views, cut, { ino: inode.parent })) {
    const entry = items.find(({ ino }) => ino === inode.ino);
    if (entry !== undefined) return entry.name;
  }
  return null;
}
