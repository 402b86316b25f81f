/** The trash and the tree as one user has them, through the session and the vfs of a client. */
import { CfsError, rootInode, shownText, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ListedTrash, SessionQueries, TrashPage, TrashQuery } from "@cfs/session/client";
import type { Attributes, CachedVfs, Caller, Entry, Invalidation } from "@cfs/vfs";

export interface UserTrashParts {
  readonly vfs: Pick<CachedVfs, "liveTree" | "lookup" | "forget" | "makeNode" | "restore" | "whenDurable" | "onInvalidate">;
  readonly remote: Pick<SessionQueries, "askTrash">;
}

interface TrashUser {
  readonly caller: Caller;
  readonly signal: AbortSignal;
}

export type Found = Pick<Attributes, "ino" | "kind">;

/** As the server has paths: bytes, and empty for the root. */
export function pathOf(names: readonly Name[]): string {
  return names.map((name) => `/${name}`).join("");
}

export function shownPath(names: readonly Name[]): string {
  return shownText(Buffer.from(pathOf(names) || "/", "latin1").toString());
}

/** Tells the versions of one path apart. */
export function idOf({ ino, timeUs }: ListedTrash): string {
  return `${ino.toString(36)}-${timeUs.toString(36)}`;
}

export class UserTrash {
  readonly #parts: UserTrashParts;
  readonly #call: TrashUser;

  constructor(parts: UserTrashParts, call: TrashUser) {
    this.#parts = parts;
    this.#call = call;
  }

  async *pages(query: Partial<Pick<TrashQuery, "action" | "path" | "parent">>): AsyncGenerator<TrashPage> {
    const { caller, signal } = this.#call;
    let after: TrashQuery["after"] = null;
    do {
      signal.throwIfAborted();
      const page: TrashPage = await this.#parts.remote.askTrash({ action: "list", path: "", parent: 0, ...query, caller, after });
      yield page;
      after = page.next;
    } while (after !== null);
  }

  async *entries(query: Partial<Pick<TrashQuery, "path" | "parent">>): AsyncGenerator<ListedTrash> {
    for await (const { entries } of this.pages(query)) yield* entries;
  }

  /** Null if nothing has this name. Other mounts send what they have changed there. */
  async child(parent: Found, name: Name): Promise<Found | null> {
    if (parent.kind !== "directory") return null;
    return await unless(["NOT_FOUND"], async () => this.#uncounted(await this.#parts.vfs.lookup(parent.ino, name, this.#call.caller)));
  }

  /** `whenMissing` may make what lacks. */
  async find(names: readonly Name[], whenMissing?: (parent: Found, name: Name) => Promise<Found>): Promise<Found | null> {
    let at: Found | null = { ino: rootInode, kind: "directory" };
    for (const [depth, name] of names.entries()) {
      if (at === null) break;
      const child: Found | null = await this.child(at, name).catch((cause: unknown) => {
        if (CfsError.from(cause).code !== "ACCESS_DENIED") throw cause;
        const details = { next: "its owner or root can restore what was deleted in it" };
        throw new CfsError("ACCESS_DENIED", `you may not enter ${shownPath(names.slice(0, depth))}`, { cause, details });
      });
      at = child ?? (await whenMissing?.(at, name)) ?? null;
    }
    return at;
  }

  /** Whether services keep their folders in this directory. */
  async isTop(names: readonly Name[]): Promise<boolean> {
    const found = await this.find(names);
    return found !== null && this.#parts.vfs.liveTree.isTop(found.ino);
  }

  #uncounted({ attributes }: Entry): Found {
    this.#parts.vfs.forget(attributes.ino, 1);
    return attributes;
  }

  /** Only its owner may enter it, because nobody knows what the old one allowed. */
  async makeDirectory(parent: InodeNumber, name: Name): Promise<Found> {
    const node = { kind: "directory", mode: 0o700, umask: 0, rdev: 0, target: null } as const;
    const made = this.#uncounted(await this.#parts.vfs.makeNode(parent, name, node, this.#call.caller));
    await this.settle([{ parent, name, ino: made.ino }]);
    return made;
  }

  /** Never replaces anything. `settle` must follow. */
  async link({ parent: from, timeUs, ino, name: old }: ListedTrash, parent: InodeNumber, name: Name): Promise<void> {
    await this.#parts.vfs.restore({ parent: from, timeUs, ino, name: old }, parent, name, this.#call.caller);
  }

  /** Waits until the kernel sees the new names, and the server has accepted or rejected them. */
  async settle(made: readonly Pick<ListedTrash, "parent" | "name" | "ino">[]): Promise<void> {
    const { vfs } = this.#parts;
    const stale: Invalidation[] = [...new Set(made.map(({ parent }) => parent))].map((ino) => ({ kind: "inode", ino }));
    for (const { parent, name, ino } of made) stale.push({ kind: "entry", parent, name }, { kind: "attributes", ino });
    const forget = (what: Invalidation): Promise<void> =>
      new Promise((done) => (vfs.onInvalidate === null ? done() : vfs.onInvalidate(what, done)));
    await Promise.all([...stale.map(forget), vfs.whenDurable()]);
  }
}
