/** Finds the directories that the calls about settings mean. Inside the server a path is bytes. */
import { CfsError, rootInode, shownText, withLiteralBackslashes } from "@cfs/core";
import { shownName, ViewTree } from "@cfs/engine";
import type { Directory, Ports } from "@cfs/engine";
import { live } from "@cfs/namespace";

/** Unlike `shownName`, it gives no two paths the same text, and a terminal gets it unchanged. */
export function spelledPath(path: string): string {
  const escaped = (character: string): string => Buffer.from(character).toString("hex").replaceAll(/../g, "\\x$&");
  return shownName(withLiteralBackslashes(path)).replaceAll(/\P{ASCII}/gu, (one) => (shownText(one) === one ? one : escaped(one)));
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
export async function lineOf({ views }: Ports<"views">, directory: Directory): Promise<Directory[]> {
  const line = [directory];
  for (let at = directory; at.path !== "/"; line.push(at))
    at = { root: (await views.inode(live, at.root))?.parent || rootInode, path: parentPath(at.path) };
  return line;
}

/**
 * Those that are listed with this path, whose directories may have been moved or deleted. The last
 * one is that of the directory which has the path now, if it has one. The old path of a moved
 * directory stands for it only while no directory is there.
 */
export async function recordsAt<One extends Directory>(
  { snapshots, views }: Ports<"views" | "snapshots">,
  all: readonly One[],
  text: string,
): Promise<One[]> {
  const wanted = shownName(bytesOf(text));
  const listed = all.filter(({ path }) => shownName(path) === wanted);
  const now = await snapshots.directoryNow(text).catch((reason: unknown) => {
    if (listed.length === 0) throw reason;
  });
  if (now === undefined) return listed;
  const tree = new ViewTree(views, live, rootInode);
  const paths = await Promise.all(listed.map(({ root }) => tree.pathOfDirectory(root)));
  const meant = [...listed.filter((_, at) => paths[at] === null), ...all.filter(({ root }) => root === now.root)];
  const [moved] = paths;
  if (meant.length > 0 || !moved) return meant;
  const problem = `the directory with this setting was moved from ${wanted} to ${shownName(moved)}`;
  throw new CfsError("NOT_FOUND", problem, { details: { next: "if you mean that one, give its new path" } });
}
