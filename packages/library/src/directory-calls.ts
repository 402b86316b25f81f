/**
 * The calls that read directories.
 *
 * Invariant: a recursive call goes down by inodes and follows no link. So nobody can lead it out of
 * its tree by putting a link in the place of a directory.
 */
import { constants } from "node:fs";
import { join } from "node:path/posix";
import { CfsError, inParallel, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { DirectoryEntry } from "@cfs/vfs";
import type { Dir, Dirent, FileSystem, ListedFile, Path } from "./api.ts";
import { encoded, optionsOf, pathBytes, switchOf } from "./arguments.ts";
import type { Calls } from "./calls.ts";
import { removeDirectory, unlink } from "./name-calls.ts";
import { hasCode, pathText } from "./node-errors.ts";
import { openFile } from "./open-file.ts";
import type { OpenFile } from "./open-file.ts";
import { mustBeDirectory, placeIn } from "./path-walk.ts";
import type { Place } from "./path-walk.ts";
import { direntOf, statsOf } from "./stats.ts";

interface ListOptions {
  readonly encoding?: BufferEncoding | "buffer";
  readonly withFileTypes?: boolean;
  readonly recursive?: boolean;
}

const pageLength = 1000;
const lookupsAtOnce = 32;

/** Without "." and "..". The entries hold no lookups. */
async function* pagesOf(calls: Calls, handle: number, withAttributes: boolean): AsyncGenerator<DirectoryEntry[], undefined> {
  for (let cookie: number | undefined = 0; cookie !== undefined;) {
    const page: DirectoryEntry[] = [];
    await calls.pace();
    try {
      await calls.vfs.readDirectory(handle, cookie, withAttributes, (entry) => page.length < pageLength && page.push(entry) > 0);
    } finally {
      for (const { entry } of page) if (entry !== null) calls.vfs.forget(entry.attributes.ino, 1);
    }
    cookie = page.at(-1)?.cookie;
    yield page.filter(({ name }) => name !== "." && name !== "..");
  }
}

async function entriesOf(calls: Calls, ino: InodeNumber): Promise<DirectoryEntry[]> {
  const { handle } = await calls.vfs.openDirectory(ino, 0, calls.caller);
  try {
    const entries: DirectoryEntry[] = [];
    for await (const page of pagesOf(calls, handle, false)) entries.push(...page);
    return entries;
  } finally {
    calls.vfs.releaseDirectory(handle);
  }
}

function readdir(calls: Calls, path: Path, { encoding, withFileTypes, recursive }: ListOptions): Promise<unknown[]> {
  return calls.at("scandir", path, async (walk, bytes) => {
    const { attributes } = await walk.find(bytes);
    mustBeDirectory(attributes);
    const [results, directories] = [[] as unknown[], [{ ino: attributes.ino, below: "" }]];
    for (const { ino, below } of directories) {
      const parentPath = below === "" ? pathText(path) : join(pathText(path), Buffer.from(below, "latin1").toString());
      for (const { name, kind } of (await entriesOf(calls, ino)).toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
        const relative = below === "" ? name : `${below}/${name}`;
        results.push(withFileTypes === true ? direntOf(kind, encoded(name, encoding), parentPath) : encoded(relative, encoding));
        const child = recursive === true && kind === "directory" ? await walk.peek(placeIn(ino, name)) : null;
        if (child?.kind === "directory") directories.push({ ino: child.ino, below: relative });
      }
    }
    return results;
  });
}

function openDirectory(calls: Calls, path: Path): Promise<OpenFile> {
  return calls.run(["opendir", path], () => openFile(calls, pathBytes(path), constants.O_DIRECTORY));
}

async function opendir(calls: Calls, path: Path): Promise<Dir> {
  const [directory, text] = [await openDirectory(calls, path), pathText(path)];
  const entries = (async function* (): AsyncGenerator<Dirent, undefined> {
    for await (const page of pagesOf(calls, directory.handle, false))
      for (const { kind, name } of page) yield direntOf(kind, Buffer.from(name, "latin1").toString(), text);
  })();
  let isClosed = false;
  const read = async (): Promise<Dirent | null> => {
    if (isClosed) throw Object.assign(new Error("Directory handle was closed"), { code: "ERR_DIR_CLOSED" });
    return (await calls.run(["readdir", path], () => entries.next())).value ?? null;
  };
  const close = async (): Promise<void> => {
    if (isClosed) return;
    isClosed = true;
    await entries.return(undefined);
    if (!calls.ending.aborted) await directory.close();
  };
  return {
    path: text,
    read,
    close,
    [Symbol.asyncDispose]: close,
    async *[Symbol.asyncIterator]() {
      try {
        for (let entry = await read(); entry !== null; entry = await read()) yield entry;
      } finally {
        await close();
      }
    },
  };
}

export async function* list(
  calls: Calls,
  open: () => Promise<OpenFile>,
  path: Path | undefined,
  options?: ListOptions,
): AsyncGenerator<ListedFile<string | Buffer>> {
  const { encoding } = optionsOf(options);
  const directory = await open();
  const pages = pagesOf(calls, directory.handle, true);
  const nextPage = async (): Promise<ListedFile<string | Buffer>[] | null> => {
    const [{ value: page }, files] = [await pages.next(), [] as ListedFile<string | Buffer>[]];
    if (page === undefined) return null;
    // The listing takes the place of lookups, which need this right.
    if (page.length > 0) await calls.vfs.access(directory.ino, constants.X_OK, calls.caller);
    await inParallel(page, lookupsAtOnce, async ({ name, entry }) => {
      const attributes =
        entry?.attributes ?? (await unless(["NOT_FOUND"], () => calls.walk((walk) => walk.lookup(placeIn(directory.ino, name), false))));
      if (attributes !== null) files.push({ name: encoded(name, encoding), stats: statsOf(attributes) });
    });
    return files;
  };
  try {
    for (let files; (files = await calls.run(["scandir", path], nextPage)) !== null;) yield* files;
  } finally {
    if (!calls.ending.aborted) await directory.close();
  }
}

/** What others remove meanwhile is no failure. */
async function removeTree(calls: Calls, place: Place): Promise<void> {
  await calls.walk((walk) =>
    unless(["NOT_FOUND", "STALE_HANDLE"], async () => {
      const { kind, ino } = await walk.lookup(place);
      if (kind !== "directory") return unlink(calls, walk, place);
      // A directory that the caller may not remove keeps its content, and so do the root and dots.
      if ((await unless(place.name === ".." ? [] : ["NOT_EMPTY"], () => removeDirectory(calls, place))) !== null) return;
      for (const { name } of await entriesOf(calls, ino)) await removeTree(calls, placeIn(ino, name));
      return removeDirectory(calls, place);
    }),
  );
}

export function directoryCalls(calls: Calls): Pick<FileSystem, "readdir" | "opendir" | "list" | "rm"> {
  return {
    readdir: (async (path: Path, options?: ListOptions) => readdir(calls, path, optionsOf(options))) as FileSystem["readdir"],
    opendir: (path) => opendir(calls, path),
    list: ((path: Path, options?: ListOptions) => list(calls, () => openDirectory(calls, path), path, options)) as FileSystem["list"],
    rm: (path, options) =>
      calls.run(["rm", path], async () => {
        const [isRecursive, isForced] = [switchOf("recursive", options?.recursive), switchOf("force", options?.force)];
        try {
          await calls.walk(async (walk) => {
            const place = await walk.place(pathBytes(path));
            const { kind, ino } = await walk.lookup(place);
            if (ino < 0) throw new CfsError("READ_ONLY", "a snapshot cannot be changed");
            if (kind !== "directory" || isRecursive) return removeTree(calls, place);
            const fields = { code: "ERR_FS_EISDIR", errno: 21, syscall: "rm", path: pathText(path) };
            throw Object.assign(new Error(`Path is a directory: rm returned EISDIR (is a directory) ${fields.path}`), fields);
          });
        } catch (reason) {
          if (!isForced || !hasCode(reason, "NOT_FOUND")) throw reason;
        }
      }),
  };
}
