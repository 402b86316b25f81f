/** Trees on a memory server for the tests of the applier: by path, and described for comparison. */
import { createHash } from "node:crypto";
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { clone, inodeIn, resolvePath, restore, viewSource } from "@cfs/vfs";
import type { ApplyOptions, ApplyResult, Attributes, Caller } from "@cfs/vfs";
import type { MemoryServerOptions } from "../memory-server.ts";
import { Mounted, newDirectory, newFile, root, turn } from "./fixture.ts";

export interface Described {
  readonly attributes: Attributes;
  /** All that a copy must have, without link counts. */
  readonly text: string;
}

export type Tree = ReadonlyMap<string, Described>;
export type RunOptions = Partial<Pick<ApplyOptions, "signal" | "turn" | "caller" | "onProgress" | "onFilled">>;

export function namesOf(path: string): Name[] {
  return path.split("/").filter((name) => name !== "") as Name[];
}

/** Hard links are shown as the first path of their inode. */
export function textsOf(tree: Tree): string[] {
  const firstPaths = new Map<InodeNumber, string>();
  return [...tree].map(([path, { attributes, text }]) => {
    if (!firstPaths.has(attributes.ino)) firstPaths.set(attributes.ino, path);
    return `${path} = ${firstPaths.get(attributes.ino)} ${text}`;
  });
}

export class ApplierBed {
  mounted: Mounted;

  constructor(serverOptions: Partial<MemoryServerOptions> = {}) {
    this.mounted = new Mounted({ serverOptions, settings: { atime: "noatime" } });
  }

  /** A mount that has nothing in its cache, and no lease. */
  async remount(): Promise<void> {
    this.mounted = await this.mounted.again({ atime: "noatime" });
  }

  async ino(path: string): Promise<InodeNumber> {
    return (await resolvePath(this.mounted.vfs.liveTree, namesOf(path), root)).inode.ino;
  }

  async place(path: string): Promise<[parent: InodeNumber, name: Name]> {
    const names = namesOf(path);
    return [await this.ino(names.slice(0, -1).join("/")), names.at(-1) as Name];
  }

  async directory(path: string, mode = 0o755, caller: Caller = root): Promise<InodeNumber> {
    const [parent, name] = await this.place(path);
    return this.mounted.make(name, { ...newDirectory, mode }, parent, caller);
  }

  async file(path: string, data: string | Uint8Array, mode = 0o644, caller: Caller = root): Promise<InodeNumber> {
    const [parent, name] = await this.place(path);
    const ino = await this.mounted.make(name, { ...newFile, mode }, parent, caller);
    await this.write(ino, 0, data);
    return ino;
  }

  async write(ino: InodeNumber, offsetBytes: number, data: string | Uint8Array): Promise<void> {
    const handle = await this.mounted.open(ino);
    await this.mounted.write(handle, offsetBytes, data);
    await this.mounted.vfs.release(handle);
  }

  async cut(): Promise<number> {
    await this.mounted.vfs.syncAll();
    return this.mounted.server.keepCut();
  }

  /** In the order of the paths. */
  async describe(path: string): Promise<Tree> {
    const tree = new Map<string, Described>();
    const visit = async (ino: InodeNumber, at: string): Promise<void> => {
      const attributes = await this.mounted.attributes(ino);
      tree.set(at, { attributes, text: await this.#textOf(attributes) });
      if (attributes.kind !== "directory") return;
      const entries = (await this.mounted.list(ino)).slice(2).toSorted((a, b) => (a.name < b.name ? -1 : 1));
      for (const entry of entries) await visit(entry.ino, `${at}/${entry.name}`);
    };
    await visit(path === "" ? rootInode : await this.ino(path), "");
    return tree;
  }

  async #textOf({ ino, kind, mode, uid, gid, flags, rdev, sizeBytes, allocatedBytes, mtime }: Attributes): Promise<string> {
    const { vfs } = this.mounted;
    const hash = createHash("md5");
    if (kind === "symlink") hash.update(await vfs.readSymlink(ino));
    if (kind === "file") {
      const handle = await this.mounted.open(ino, 0);
      for (const at of [0, Math.max(0, sizeBytes - 50_000)]) hash.update(await this.mounted.read(handle, at, 50_000));
      await vfs.release(handle);
    }
    const xattrs: string[] = [];
    for (const name of await vfs.listXattr(ino, root)) xattrs.push(`${name}=${Buffer.from(await vfs.getXattr(ino, name)).toString("hex")}`);
    // Other kinds only inherit flags, and no program can read or set them.
    const shownFlags = kind === "file" || kind === "directory" ? flags : 0;
    const sizes = `${sizeBytes}/${allocatedBytes} ${hash.digest("hex").slice(0, 8)}`;
    return `${kind} ${mode.toString(8)} ${uid}:${gid} f${shownFlags} r${rdev} ${sizes} ${mtime.sec}.${mtime.nsec} ${xattrs.join()}`;
  }

  #options(cut: number | null, options: RunOptions): ApplyOptions {
    const { vfs, remote } = this.mounted;
    const source = cut === null ? vfs.liveTree : viewSource(vfs.liveTree, remote, cut);
    const caller = { ...root, groups: [] };
    return { tree: vfs.liveTree, source, caller, signal: new AbortController().signal, turn, onProgress: () => undefined, ...options };
  }

  /** `cut` null: from the live tree. */
  async clone(cut: number | null, from: InodeNumber, target: string, options: RunOptions = {}): Promise<ApplyResult> {
    const all = this.#options(cut, options);
    return clone(all, await inodeIn(all.source, from), namesOf(target));
  }

  async restore(cut: number, from: InodeNumber, options: RunOptions = {}): Promise<ApplyResult> {
    const all = this.#options(cut, options);
    return restore(all, await inodeIn(all.source, from), () => Promise.resolve());
  }
}

/** A signal that is aborted when the applier has asked it so often. */
export function abortedAfter(askCount: number): AbortSignal {
  const stop = new AbortController();
  let left = askCount;
  stop.signal.throwIfAborted = (): void => {
    if (left-- <= 0) throw new Error("stopped");
  };
  return stop.signal;
}
