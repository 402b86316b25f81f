/**
 * The calls that read directories.
 *
 * Invariant: a recursive call goes down by inodes and follows no link. So nobody can lead it out of
 * its tree by putting a link in the place of a directory.
 */
import { constants } from "node:fs";
import { join } from "node:path/posix";
import { setTimeout as delay } from "node:timers/promises";
import { callbackify } from "node:util";
import { CfsError, inParallel, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { DirectoryEntry } from "@cfs/vfs";
import type { Dirent, DirOf, FileSystem, ListedFile, Path, RemoveOptions } from "./api.ts";
import { encoded, integerOf, optionsOf, pathBytes, switchOf } from "./arguments.ts";
import type { Calls } from "./calls.ts";
import { removeDirectory, unlink } from "./name-calls.ts";
import { argumentError, hasCode, pathText } from "./node-errors.ts";
import { openFile, openFound } from "./open-file.ts";
import type { OpenFile } from "./open-file.ts";
import { mustBeDirectory, placeIn } from "./path-walk.ts";
import type { Place } from "./path-walk.ts";
import { direntOf, statsOf } from "./stats.ts";

interface ListOptions {
  readonly encoding?: BufferEncoding | "buffer";
  readonly withFileTypes?: boolean;
  readonly recursive?: boolean;
  readonly bufferSize?: number;
}

type AnyDirent = Dirent<string | Buffer>;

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
        results.push(withFileTypes ? direntOf(kind, encoded(name, encoding), parentPath) : encoded(relative, encoding));
        const child = recursive && kind === "directory" ? await walk.peek(placeIn(ino, name)) : null;
        if (child?.kind === "directory") directories.push({ ino: child.ino, below: relative });
      }
    }
    return results;
  });
}

function openDirectory(calls: Calls, path: Path): Promise<OpenFile> {
  return calls.run(["opendir", path], () => openFile(calls, pathBytes(path), constants.O_DIRECTORY));
}

/** What others remove or replace meanwhile has no entries. */
function openChild(calls: Calls, { ino }: OpenFile, name: Name): Promise<OpenFile | null> {
  return calls.walk((walk) =>
    unless(["NOT_FOUND", "NOT_DIRECTORY"], async () =>
      openFound(calls, walk, await walk.lookup(placeIn(ino, name)), constants.O_DIRECTORY),
    ),
  );
}

async function* direntsOf(calls: Calls, directory: OpenFile, text: string, options: ListOptions): AsyncGenerator<AnyDirent, undefined> {
  for await (const page of pagesOf(calls, directory.handle, false)) {
    for (const { kind, name } of page) {
      yield direntOf(kind, encoded(name, options.encoding), text);
      const child = options.recursive && kind === "directory" ? await openChild(calls, directory, name) : null;
      if (child === null) continue;
      try {
        yield* direntsOf(calls, child, join(text, Buffer.from(name, "latin1").toString()), options);
      } finally {
        if (!calls.ending.aborted) await child.close();
      }
    }
  }
}

/** `Dir` of Node also takes a callback. */
function withCallback<Result>(call: () => Promise<Result>): () => Promise<Result> {
  return ((done?: () => void) => (done === undefined ? call() : callbackify(call)(done))) as () => Promise<Result>;
}

async function opendir(calls: Calls, path: Path, options: ListOptions): Promise<DirOf<string | Buffer>> {
  // The size of a page is no matter of the caller.
  integerOf("bufferSize", options.bufferSize ?? 1, 1, 2 ** 32 - 1);
  const [directory, text] = [await openDirectory(calls, path), pathText(path)];
  const entries = direntsOf(calls, directory, text, options);
  let isClosed = false;
  const read = async (): Promise<AnyDirent | null> => {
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
    read: withCallback(read),
    close: withCallback(close),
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
  const { encoding, recursive } = optionsOf(options);
  if (recursive) throw argumentError("ERR_INVALID_ARG_VALUE", "recursive", "left out; readdir and opendir have it", recursive);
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

async function remove(calls: Calls, path: Path, options: RemoveOptions): Promise<void> {
  const [isRecursive, isForced] = [switchOf("recursive", options.recursive), switchOf("force", options.force)];
  const [retriesMax, delayMs] = [integerOf("maxRetries", options.maxRetries ?? 0), integerOf("retryDelay", options.retryDelay ?? 100)];
  for (let count = 1; ; count++) {
    try {
      return await calls.walk(async (walk) => {
        const place = await walk.place(pathBytes(path));
        const { kind, ino } = await walk.lookup(place);
        if (ino < 0) throw new CfsError("READ_ONLY", "a snapshot cannot be changed");
        if (kind !== "directory" || isRecursive) return removeTree(calls, place);
        const fields = { code: "ERR_FS_EISDIR", errno: 21, syscall: "rm", path: pathText(path) };
        throw Object.assign(new Error(`Path is a directory: rm returned EISDIR (is a directory) ${fields.path}`), fields);
      });
    } catch (reason) {
      if (isForced && hasCode(reason, "NOT_FOUND")) return;
      if (!isRecursive || count > retriesMax || !hasCode(reason, "NOT_EMPTY", "BUSY", "NOT_PERMITTED")) throw reason;
    }
    await delay(Math.min(count * delayMs, 2 ** 31 - 1), undefined, { signal: calls.ending });
  }
}

export function directoryCalls(calls: Calls): Pick<FileSystem, "readdir" | "opendir" | "list" | "rm"> {
  return {
    readdir: (async (path: Path, options?: ListOptions) => readdir(calls, path, optionsOf(options))) as FileSystem["readdir"],
    opendir: (async (path: Path, options?: ListOptions) => opendir(calls, path, optionsOf(options))) as FileSystem["opendir"],
    list: ((path: Path, options?: ListOptions) => list(calls, () => openDirectory(calls, path), path, options)) as FileSystem["list"],
    rm: (path, options) => calls.change(["rm", path], () => remove(calls, path, options ?? {})),
  };
}
