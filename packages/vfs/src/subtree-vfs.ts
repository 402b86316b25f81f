/**
 * Shows one directory as the root of a `Vfs`, for `cfs mount --subdir` and for tenants. It confines
 * nobody: only the server does that.
 *
 * Invariant: above this file `rootInode` always means that directory, and its own number never
 * appears. Otherwise a kernel would keep two inodes for it, and forget only one of them.
 */
import { CfsError, rootInode, shownInode, shownText } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { HandOver } from "./hand-over/hand-over.ts";
import type { Awaitable, Caller, Entry, Invalidation, Vfs } from "./ports/vfs.ts";

type Method = (...args: unknown[]) => unknown;

/** Which arguments are inodes. A new method of `Vfs` does not compile without a line here. */
const inodeArguments: Readonly<Record<Exclude<keyof Vfs, "onInvalidate">, readonly number[]>> = {
  lookup: [0], forget: [0], lookupCount: [0], getAttributes: [0], setAttributes: [0], setFlags: [0], readSymlink: [0], makeNode: [0],
  link: [0, 1], unlink: [0], removeDirectory: [0], rename: [0, 2], open: [0], create: [0], createUnnamed: [0], isOpenForWriting: [0],
  isOpen: [0], isShared: [0], mayHaveSetId: [0], openDirectory: [0], lacksName: [0], missingNameMs: [0], lacksXattr: [0], getXattr: [0],
  capabilityBytes: [0], setXattr: [0], listXattr: [0], removeXattr: [0], access: [0], knownSizeBytes: [0], hasTrash: [],
  mayDropLastPage: [0],
  read: [], write: [], flush: [], sync: [], release: [], lock: [], unlock: [], testLock: [], allocate: [], seek: [], copyRange: [],
  readDirectory: [], releaseDirectory: [], syncDirectory: [], withdraw: [], knownToKernel: [], statistics: [0], whenDurable: [0], syncAll: [],
}; // prettier-ignore

/** The server still judges what the certificate of the machine allows. */
const mounter: Caller = { uid: 0, gid: 0, pid: 0, groups: null };

/** The directory keeps one lookup for good, as the root of a kernel does. */
async function findTop(vfs: Vfs, path: string, root: InodeNumber, named: string): Promise<InodeNumber> {
  const details = { next: "give the path of a directory from the root of the file system, without symbolic links" };
  const names = Buffer.from(path).toString("latin1").split("/").filter(Boolean);
  let at = root;
  for (const name of (names.length === 0 && root !== rootInode ? ["."] : names) as Name[]) {
    try {
      const { ino, kind } = (await vfs.lookup(at, name, mounter)).attributes;
      if (kind !== "directory") throw new CfsError("NOT_DIRECTORY", "a part of it is no directory");
      if (ino < 0) throw new CfsError("NOT_SUPPORTED", "it is in a snapshot");
      if (at !== root) vfs.forget(at, 1);
      at = ino;
    } catch (cause) {
      const { code, text } = CfsError.from(cause);
      const why = code === "NOT_FOUND" ? "it does not exist" : text;
      throw new CfsError(code, `${shownText(named)} cannot be mounted: ${why}`, { cause, details });
    }
  }
  return at;
}

function entryAbove(entry: Entry, top: InodeNumber): Entry {
  if (entry.attributes.ino !== top) return entry;
  return { ...entry, attributes: { ...entry.attributes, ino: rootInode, shownIno: BigInt(shownInode(top)) } };
}

/** Null for the real root, which the front end does not know. */
function invalidationAbove(what: Invalidation, top: InodeNumber): Invalidation | null {
  if (what.kind === "names") return what;
  const ino = what.kind === "entry" ? what.parent : what.ino;
  if (ino !== top) return ino === rootInode ? null : what;
  return what.kind === "entry" ? { ...what, parent: rootInode } : { ...what, ino: rootInode };
}

/** Each returns the promise of the call itself, because `withdraw` knows that one. */
function forwarded(vfs: Vfs, top: InodeNumber): Vfs {
  const methods: Record<string, Method> = {};
  for (const [name, positions] of Object.entries(inodeArguments)) {
    const method = (Reflect.get(vfs, name) as Method | undefined)?.bind(vfs);
    if (method === undefined) continue;
    const mapped: Method = (...args) => {
      for (const at of positions) if (args[at] === rootInode) args[at] = top;
      return method(...args);
    };
    methods[name] = positions.length === 0 || top === rootInode ? method : mapped;
  }
  return methods as unknown as Vfs;
}

/** The same tree, with some methods replaced. */
export function overridden(vfs: Vfs, methods: Partial<Omit<Vfs, "onInvalidate">>): Vfs {
  const all: Vfs = {
    ...forwarded(vfs, rootInode),
    ...methods,
    get onInvalidate() {
      return vfs.onInvalidate;
    },
    set onInvalidate(listener) {
      vfs.onInvalidate = listener;
    },
  };
  // V8 keeps such an object as a hash table, unless it is a prototype. Each request calls it.
  return Object.create(all) as Vfs;
}

/**
 * `path` begins at `root`, and the user knows it as `named`. Returns the same object for the root
 * of the file system.
 */
export async function subtreeVfs(vfs: Vfs, path: string, root: InodeNumber, named: string, handOver?: HandOver): Promise<Vfs> {
  // The directory may have another path by now.
  const top = (handOver?.fact("top") as InodeNumber | undefined) ?? (await findTop(vfs, path, root, named));
  handOver?.note("top", top);
  if (top === rootInode) return vfs;
  const inner = forwarded(vfs, top);
  const above = (entry: Awaitable<Entry>): Awaitable<Entry> =>
    entry instanceof Promise ? entry.then((ready) => entryAbove(ready, top)) : entryAbove(entry, top);
  const parentOf = async (directory: InodeNumber, caller: Caller): Promise<Entry> => {
    const entry = await inner.lookup(directory, (directory === rootInode ? "." : "..") as Name, caller);
    if (entry.attributes.ino !== rootInode) return entryAbove(entry, top);
    vfs.forget(rootInode, 1);
    throw new CfsError("STALE_HANDLE", `directory ${directory} was moved out of ${shownText(named)}`);
  };
  let listener: Vfs["onInvalidate"] = null;
  return {
    ...inner,
    lookup: (parent, name, caller, use) => (name === ".." ? parentOf(parent, caller) : above(inner.lookup(parent, name, caller, use))),
    getAttributes: (ino, isExact, isForRights) => above(inner.getAttributes(ino, isExact, isForRights)),
    setAttributes(ino, change, caller) {
      const entry = inner.setAttributes(ino, change, caller);
      return ino === rootInode ? above(entry) : entry;
    },
    knownToKernel: () => vfs.knownToKernel().filter((ino) => ino !== top),
    get onInvalidate() {
      return listener;
    },
    set onInvalidate(next) {
      listener = next;
      vfs.onInvalidate =
        next &&
        ((what, done) => {
          const seen = invalidationAbove(what, top);
          if (seen === null) done?.();
          else next(seen, done);
        });
    },
  };
}
