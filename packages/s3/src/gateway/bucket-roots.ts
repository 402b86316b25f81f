/**
 * Finds the directory that holds the buckets, below the top of the file system or of a tenant, and
 * makes it if it is missing. It looks for each request, so a rename on a mount counts at once.
 *
 * Invariant: the way follows no symbolic link, so a tenant cannot lead its keys to other files.
 */
import { CfsError, shownText, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Awaitable, Entry, Vfs } from "@cfs/vfs";
import { findEntry, superuser } from "../store/walk.ts";

/** As /tmp: each user can make buckets, and remove only the own ones. */
const rootMode = 0o1777;
const parentMode = 0o755;

export class BucketRoots {
  readonly #vfs: Vfs;
  readonly #path: string;
  readonly #names: readonly Name[];
  /** By top: the root that was found last. Each has one lookup. */
  readonly #held: Map<InodeNumber, InodeNumber> = new Map();

  /** `path` has no "..". */
  constructor(vfs: Vfs, path: string) {
    const names = Buffer.from(path).toString("latin1").split("/").filter(Boolean);
    this.#vfs = vfs;
    this.#path = path;
    this.#names = (names.length === 0 ? ["."] : names) as Name[];
  }

  async below(top: InodeNumber): Promise<InodeNumber> {
    let at: InodeNumber | null = null;
    for (const [index, name] of this.#names.entries()) {
      const parent: InodeNumber | null = at;
      try {
        at = await this.#directory(parent ?? top, name, index === this.#names.length - 1 ? rootMode : parentMode);
      } finally {
        if (parent !== null) this.#vfs.forget(parent, 1);
      }
    }
    const [old, root] = [this.#held.get(top), at ?? top];
    this.#held.set(top, root);
    if (old !== undefined) this.#vfs.forget(old, 1);
    return root;
  }

  /** Null if there is none yet. It makes nothing, and holds no lookup. */
  async existing(top: InodeNumber): Promise<InodeNumber | null> {
    let at = top;
    for (const name of this.#names) {
      const found = await findEntry(this.#vfs, at, name, superuser);
      if (found?.kind !== "directory") return null;
      at = found.ino;
    }
    return at;
  }

  /** Counts one lookup. */
  async #directory(parent: InodeNumber, name: Name, mode: number): Promise<InodeNumber> {
    const { ino, kind } = (await this.#entry(parent, name, mode)).attributes;
    if (kind === "directory") return ino;
    this.#vfs.forget(ino, 1);
    throw new CfsError("ACCESS_DENIED", `the root of the buckets, ${shownText(this.#path)}, leads through a ${kind}`, {
      details: { next: "make it a directory, or name another one with --root" },
    });
  }

  async #entry(parent: InodeNumber, name: Name, mode: number): Promise<Entry> {
    const lookUp = (): Awaitable<Entry> => this.#vfs.lookup(parent, name, superuser);
    const node = { kind: "directory", mode, umask: 0, rdev: 0, target: null } as const;
    const found = await unless(["NOT_FOUND"], lookUp);
    return found ?? (await unless(["EXISTS"], () => this.#vfs.makeNode(parent, name, node, superuser))) ?? (await lookUp());
  }
}
