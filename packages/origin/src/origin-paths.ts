/** Finds and walks the directories of origins, on the coordinator. It lists what it needs. */
import { posix } from "node:path";
import { CfsError, rootInode, shownName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { directoryAt } from "@cfs/engine";
import type { Port } from "@cfs/engine";
import { hasOrigin, live, originItemsMax } from "@cfs/namespace";
import type { Dirent } from "@cfs/namespace";
import { bytesOfText } from "./keys.ts";
import type { OriginHost } from "./origin-host.ts";
import type { OriginSetting } from "./settings.ts";

export interface Target extends Dirent {
  /** Bytes. */
  readonly path: string;
  readonly setting: OriginSetting;
}

export interface Visitor {
  readonly signal: AbortSignal;
  /** False leaves the directory out. */
  readonly enter: (directory: InodeNumber) => Promise<boolean>;
  /** Some files of one directory. */
  readonly take: (files: readonly InodeNumber[]) => Promise<void>;
}

const walkersMax = 16;

export async function awaitLook(host: OriginHost, directory: InodeNumber, name: Name | null, signal: AbortSignal): Promise<void> {
  while ((await host.callsOf.ofInode(directory).originLook(directory, name)) === null) signal.throwIfAborted();
}

/** A file or a directory. Null if it has no origin. */
export async function targetAt(host: OriginHost, text: string, signal: AbortSignal): Promise<Target | null> {
  const { views } = host.node.parts.engine;
  const lister: Pick<Port<"views">, "dirent"> = {
    dirent: async (cut, parent, name) => {
      if (hasOrigin((await views.inode(cut, parent)) ?? { xattrNames: [] })) await awaitLook(host, parent, name, signal);
      return views.dirent(cut, parent, name);
    },
  };
  let found: Omit<Target, "setting">;
  try {
    const { root, path } = await directoryAt(lister, live, text);
    found = { ino: root, kind: "directory", path };
  } catch (reason) {
    if (CfsError.from(reason).code !== "NOT_DIRECTORY") throw reason;
    const [parent, name] = [await directoryAt(lister, live, posix.dirname(text)), bytesOfText(posix.basename(text)) as Name];
    const dirent = await views.dirent(live, parent.root, name);
    if (dirent === null) throw reason;
    found = { ...dirent, path: posix.join(parent.path, name) };
  }
  const mark =
    found.ino === rootInode || host.node.settings.length === 0 ? null : await host.callsOf.ofInode(found.ino).originMark(found.ino);
  return mark && { ...found, setting: await host.node.settingOf(mark.id) };
}

export async function originAt(host: OriginHost, text: string, signal: AbortSignal): Promise<Target> {
  const target = await targetAt(host, text, signal);
  if (target !== null) return target;
  throw new CfsError("NOT_FOUND", `${shownName(bytesOfText(text))} has no origin`, { details: { next: "see: cfs admin origin status" } });
}

/** Several directories are under way at once, because each may wait for the bucket. */
export async function walk(host: OriginHost, top: Dirent, visitor: Visitor): Promise<void> {
  if (top.kind !== "directory") return visitor.take([top.ino]);
  const { views } = host.node.parts.engine;
  const failures: unknown[] = [];
  const branches = new Set<Promise<unknown>>();
  const visit = async (directory: InodeNumber): Promise<void> => {
    if (!(await visitor.enter(directory))) return;
    for (let cookie: number | undefined = 0; cookie !== undefined && failures.length === 0;) {
      visitor.signal.throwIfAborted();
      const { entries, isEnd } = await views.list(live, directory, cookie, originItemsMax);
      await visitor.take(entries.flatMap(({ ino, kind }) => (kind === "file" ? ino : [])));
      for (const { ino, kind } of entries) {
        if (kind !== "directory" || failures.length > 0) continue;
        if (branches.size < walkersMax) branch(ino);
        else await visit(ino);
      }
      cookie = isEnd ? undefined : entries.at(-1)?.cookie;
    }
  };
  const branch = (directory: InodeNumber): void => {
    const visiting: Promise<unknown> = visit(directory)
      .catch((reason: unknown) => failures.push(reason))
      .finally(() => branches.delete(visiting));
    branches.add(visiting);
  };
  branch(top.ino);
  while (branches.size > 0) await Promise.all(branches);
  if (failures.length > 0) throw failures[0];
}
