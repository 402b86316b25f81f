/** Finds the directories that the calls about settings mean. Inside the server a path is bytes. */
import { rootInode, withLiteralBackslashes } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Directory, Engine } from "@cfs/engine";
import { live } from "@cfs/namespace";

/** Unlike `shownName`, it gives no two paths the same text. */
export function spelledPath(path: string): string {
  return shownName(withLiteralBackslashes(path));
}

function bytesOf(text: string): string {
  return Buffer.from(text.replace(/(?<=[^/])\/+$/, "")).toString("latin1");
}

/** The reverse of `spelledPath`. */
export function pathOfSpelling(text: string): string {
  return bytesOf(text).replaceAll(/\\x([\da-f]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}

export function parentPath(path: string): string {
  return path.slice(0, path.lastIndexOf("/")) || "/";
}

/** The directory, and then those above it. */
export async function lineOf({ views }: Engine, directory: Directory): Promise<Directory[]> {
  const line = [directory];
  for (let at = directory; at.path !== "/"; line.push(at))
    at = { root: (await views.inode(live, at.root))?.parent || rootInode, path: parentPath(at.path) };
  return line;
}

/**
 * Those that are listed with this path, whose directories may have been moved or deleted. The last
 * one is that of the directory which has the path now, if it has one.
 */
export async function recordsAt<One extends Directory>({ snapshots }: Engine, all: readonly One[], text: string): Promise<One[]> {
  const wanted = shownName(bytesOf(text));
  const listed = all.filter(({ path }) => shownName(path) === wanted);
  const now = await snapshots.directoryNow(text).catch((reason: unknown) => {
    if (listed.length === 0) throw reason;
  });
  return [...listed.filter(({ root }) => root !== now?.root), ...all.filter(({ root }) => root === now?.root)];
}
