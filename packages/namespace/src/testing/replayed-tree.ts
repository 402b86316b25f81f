/** The tree that the events of a feed describe. Paths are bytes. */
import { rootInode, shownInode } from "@cfs/core";
import type { WatchEvent } from "../feed/watch-events.ts";

const bytesOf = (text: string, base64: string): string => Buffer.from(base64 || text, base64 === "" ? "utf8" : "base64").toString("latin1");

function moved(name: string, from: string, to: string): string | null {
  return `${name}/`.startsWith(`${from}/`) ? to + name.slice(from.length) : null;
}

export class ReplayedTree {
  /** As `stat` shows them, by path. */
  inodes: Map<string, number> = new Map([["", shownInode(rootInode)]]);

  /** False if the event does not fit the tree so far. */
  follow(event: WatchEvent): boolean {
    const { kind, inode } = event;
    if (event.path === "" || event.isPathLater) return event.type !== "directory" && (kind === "written" || kind === "attributes");
    const [path, from] = [bytesOf(event.path, event.pathBase64).replace(/^\/$/, ""), bytesOf(event.from, event.fromBase64)];
    const hasDirectory = this.inodes.has(path.slice(0, path.lastIndexOf("/")));
    if (kind === "created" || kind === "linked") return hasDirectory && !this.inodes.has(path) && this.inodes.set(path, inode).has(path);
    if (from === "") return this.inodes.get(path) === inode && (kind !== "deleted" || this.inodes.delete(path));
    if (!hasDirectory || this.inodes.get(from) !== inode) return false;
    if (kind === "renamed") this.inodes.delete(path);
    this.inodes = new Map([...this.inodes].map(([name, ino]) => [moved(name, from, path) ?? moved(name, path, from) ?? name, ino]));
    return true;
  }
}
