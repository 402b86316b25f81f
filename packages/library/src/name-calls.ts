/**
 * The calls that make, move and remove names. Here are only the rules that a kernel applies before
 * it asks a mount, mostly about dots and slashes at the end of a path.
 */
import { randomBytes } from "node:crypto";
import { constants } from "node:fs";
import { dirname } from "node:path/posix";
import { CfsError, unless } from "@cfs/core";
import type { Attributes } from "@cfs/vfs";
import type { NodeCalls, Path } from "./api.ts";
import { encoded, modeOf, optionsOf, pathBytes, switchOf, targetBytes } from "./arguments.ts";
import type { Calls } from "./calls.ts";
import { argumentError, hasCode, pathText } from "./node-errors.ts";
import { isOrdinary, mustBeDirectory, realNames } from "./path-walk.ts";
import type { PathWalk, Place } from "./path-walk.ts";

async function freePlace(walk: PathWalk, path: string, isDirectory: boolean): Promise<Place> {
  const place = await walk.place(path);
  if ((await walk.peek(place)) !== null) throw new CfsError("EXISTS", "the name is taken");
  if (place.hasSlash && !isDirectory) throw new CfsError("NOT_FOUND", "the path ends with a slash");
  return place;
}

/** A directory, or with a target a symbolic link. */
function make(calls: Calls, path: string, mode: number, target: Buffer | null = null): Promise<void> {
  return calls.walk(async (walk) => {
    const { parent, name } = await freePlace(walk, path, target === null);
    const node = target === null ? ({ kind: "directory", umask: calls.umask } as const) : ({ kind: "symlink", umask: 0 } as const);
    walk.hold(await calls.vfs.makeNode(parent, name, { ...node, mode: mode & 0o1777, rdev: 0, target }, calls.caller));
  });
}

/** Returns the first directory that it has made. */
async function makeWithParents(calls: Calls, path: string, mode: number, hasParent = false): Promise<string | undefined> {
  try {
    await make(calls, path, mode);
    return path;
  } catch (reason) {
    if (hasCode(reason, "EXISTS") && (await calls.walk((walk) => walk.find(path))).attributes.kind === "directory") return undefined;
    if (hasParent || !hasCode(reason, "NOT_FOUND") || dirname(path) === path) throw reason;
  }
  const first = await makeWithParents(calls, dirname(path), mode);
  const own = await makeWithParents(calls, path, mode, true);
  return first ?? own;
}

/** As with fs.protected_hardlinks, which distributions turn on. */
export async function mayLink({ vfs, caller }: Calls, { ino, uid, kind, mode }: Attributes): Promise<boolean> {
  if (caller.uid === 0 || caller.uid === uid) return true;
  if (kind !== "file" || (mode & 0o4000) !== 0 || (mode & 0o2010) === 0o2010) return false;
  return (await unless(["ACCESS_DENIED"], () => vfs.access(ino, constants.R_OK | constants.W_OK, caller))) !== null;
}

async function link(calls: Calls, walk: PathWalk, source: string, target: string): Promise<void> {
  const { attributes } = await walk.find(source, false);
  const { parent, name } = await freePlace(walk, target, false);
  if (!(await mayLink(calls, attributes))) throw new CfsError("NOT_PERMITTED", "the file is another user's");
  walk.hold(await calls.vfs.link(attributes.ino, parent, name, calls.caller));
}

export async function rename({ vfs, caller }: Calls, walk: PathWalk, source: string, target: string, flags: number = 0): Promise<void> {
  const [from, to] = [await walk.place(source), await walk.place(target)];
  if (!isOrdinary(from) || !isOrdinary(to)) throw new CfsError("BUSY", "the root, . and .. cannot be renamed");
  if (from.hasSlash || to.hasSlash) mustBeDirectory(await walk.lookup(from));
  await vfs.rename(from.parent, from.name, to.parent, to.name, flags, caller);
}

export async function unlink({ vfs, caller }: Calls, walk: PathWalk, place: Place): Promise<void> {
  if (isOrdinary(place) && !place.hasSlash) return vfs.unlink(place.parent, place.name, caller);
  mustBeDirectory(await walk.lookup(place));
  throw new CfsError("IS_DIRECTORY", "it is a directory");
}

export async function removeDirectory({ vfs, caller }: Calls, place: Place): Promise<void> {
  if (isOrdinary(place)) return vfs.removeDirectory(place.parent, place.name, caller);
  throw new CfsError(place.name === "" ? "BUSY" : place.name === "." ? "INVALID" : "NOT_EMPTY", "the root, . and .. cannot be removed");
}

type NameCall = "mkdir" | "mkdtemp" | "rmdir" | "unlink" | "rename" | "link" | "symlink" | "readlink" | "realpath";

export function nameCalls(calls: Calls): Pick<NodeCalls, NameCall> {
  const ofTwo =
    (syscall: string, work: typeof link): NodeCalls["link"] =>
    (source, target) =>
      calls.change([syscall, source, target], () => calls.walk((walk) => work(calls, walk, pathBytes(source), pathBytes(target))));
  const naming = (syscall: string, work: (walk: PathWalk, path: string) => Promise<string>): NodeCalls["readlink"] =>
    (async (path: Path, options?: { encoding?: "buffer" }) =>
      encoded(await calls.at(syscall, path, work), optionsOf(options).encoding)) as NodeCalls["readlink"];
  return {
    mkdir: (path, given) =>
      calls.change(["mkdir", path], async () => {
        const options = typeof given === "object" ? optionsOf(given) : { mode: given, recursive: false };
        const [bytes, mode] = [pathBytes(path), modeOf(options.mode ?? 0o777)];
        const first = await (switchOf("recursive", options.recursive) ? makeWithParents : make)(calls, bytes, mode);
        return typeof first === "string" ? Buffer.from(first, "latin1").toString() : undefined;
      }),
    mkdtemp: (async (prefix: Path, options?: { encoding?: "buffer" }) => {
      return calls.change(["mkdtemp", `${pathText(prefix)}XXXXXX`], async () => {
        const [start, { encoding }] = [prefix.length === 0 ? "" : pathBytes(prefix), optionsOf(options)];
        for (;;) {
          const bytes = start + randomBytes(6).toString("base64").replaceAll(/\W/g, "0").slice(0, 6);
          if ((await unless(["EXISTS"], () => make(calls, bytes, 0o700))) !== null) return encoded(bytes, encoding);
        }
      });
    }) as NodeCalls["mkdtemp"],
    rmdir: (path, options?: { recursive?: boolean }) =>
      calls.changeAt("rmdir", path, async (walk, bytes) => {
        try {
          await removeDirectory(calls, await walk.place(bytes));
        } catch (reason) {
          // Node has given up this option.
          if (!options?.recursive || !hasCode(reason, "NOT_EMPTY")) throw reason;
          throw argumentError("ERR_INVALID_ARG_VALUE", "recursive", "left out; rm has it", options.recursive);
        }
      }),
    unlink: (path) => calls.changeAt("unlink", path, async (walk, bytes) => unlink(calls, walk, await walk.place(bytes))),
    rename: ofTwo("rename", rename),
    link: ofTwo("link", link),
    symlink: (target, path) =>
      calls.change(["symlink", target, path], () => make(calls, pathBytes(path), 0o777, Buffer.from(targetBytes(target), "latin1"))),
    readlink: naming("readlink", async (walk, path) =>
      Buffer.from(await calls.vfs.readSymlink((await walk.find(path, false)).attributes.ino)).toString("latin1"),
    ),
    realpath: naming("realpath", async (walk, path) => `/${realNames(await walk.find(path)).join("/")}`),
  };
}
