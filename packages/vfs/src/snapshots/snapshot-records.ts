/**
 * The records of snapshots, fetched from the servers and kept within fixed bounds.
 *
 * Records of a snapshot never change, so they need no lease. But the snapshot can be deleted. So
 * kept records count only for `trustMs` after the server has last answered for their cut.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import type { Inode, Snapshot } from "@cfs/namespace";
import { quickError } from "../commands/quick-error.ts";
import type { ListedEntry, Remote } from "../remote.ts";

export interface NamedCut extends Pick<Snapshot, "name" | "cut" | "timeMs"> {
  /** The directory that it shows: the same one, or the one that had the same path. */
  readonly ino: InodeNumber;
}

export type ViewRemote = Pick<Remote, "fetchInode" | "fetchDirent" | "fetchDirectory" | "fetchXattr" | "read" | "seek">;

export interface SnapshotRemote {
  /** The snapshots that show the directory, the oldest first. */
  fetchSnapshots(directory: InodeNumber): Promise<readonly NamedCut[]>;
  /** Its calls fail with STALE_HANDLE once the snapshot is deleted. */
  viewAt(cut: number): ViewRemote;
}

export interface Page {
  /** It begins with the first entry behind this cookie. */
  readonly after: number;
  readonly entries: readonly ListedEntry[];
  readonly isEnd: boolean;
}

const trustMs = 1_000;
const pageEntries = 500;

export class SnapshotRecords {
  readonly #remote: SnapshotRemote;
  readonly #clock: Clock;
  readonly #answeredMs = new RecentMap<number, number>(1_024);
  readonly #inodes = new RecentMap<string, Inode>(16_384);
  readonly #xattrs = new RecentMap<string, Uint8Array>(256);
  /** The last page of each directory. */
  readonly #pages = new RecentMap<string, Page>(32);
  readonly #lists = new RecentMap<InodeNumber, { readonly list: readonly NamedCut[]; readonly askedMs: number }>(16);
  readonly #whenSent: () => unknown;

  /** `whenSent` resolves when the server has the changes of this client. */
  constructor(remote: SnapshotRemote, clock: Clock, whenSent: () => unknown) {
    this.#whenSent = whenSent;
    this.#remote = remote;
    this.#clock = clock;
  }

  async ask<T>(cut: number, request: (view: ViewRemote) => Promise<T>): Promise<T> {
    const askedMs = this.#clock.monotonicMs();
    try {
      const answer = await request(this.#remote.viewAt(cut));
      this.#answeredMs.set(cut, askedMs);
      return answer;
    } catch (reason) {
      if (isStale(reason)) this.#answeredMs.delete(cut);
      throw reason;
    }
  }

  #kept<T>(cache: RecentMap<string, T>, cut: number, key: number | string): T | undefined {
    const isTrusted = this.#clock.monotonicMs() - (this.#answeredMs.get(cut) ?? -Infinity) < trustMs;
    return isTrusted ? cache.get(`${cut}/${key}`) : undefined;
  }

  /** The snapshots that show the directory now. */
  async list(directory: InodeNumber): Promise<readonly NamedCut[]> {
    // The answer depends on the live tree.
    await this.#whenSent();
    const askedMs = this.#clock.monotonicMs();
    const list = await this.#remote.fetchSnapshots(directory);
    if (list.length > 0) this.#lists.set(directory, { list, askedMs });
    else this.#lists.delete(directory);
    return list;
  }

  /**
   * A list that is right about this name, or with null about whether it is empty. Each path into a
   * snapshot asks twice, and a new list costs the server a walk to the root for each snapshot.
   */
  async listAbout(directory: InodeNumber, name: Name | null): Promise<readonly NamedCut[]> {
    const { list: known = [], askedMs = 0 } = this.#lists.get(directory) ?? {};
    const one = name === null ? known.at(-1) : known.find((snapshot) => snapshot.name === name);
    // What is found by a path changes with the live tree.
    if (one === undefined || (one.ino !== directory && this.#clock.monotonicMs() - askedMs >= trustMs)) return this.list(directory);
    try {
      await this.#fetchInode(one.cut, one.ino);
      return known;
    } catch (reason) {
      if (!isStale(reason)) throw reason;
      return this.list(directory);
    }
  }

  /** The directory with which the snapshot begins in the folder of `top`. */
  async firstOf(cut: number, top: InodeNumber): Promise<InodeNumber | undefined> {
    const find = (list: readonly NamedCut[] = []): InodeNumber | undefined => list.find((one) => one.cut === cut)?.ino;
    return find(this.#lists.get(top)?.list) ?? find(await this.list(top));
  }

  async inode(cut: number, ino: InodeNumber): Promise<Inode> {
    return this.#kept(this.#inodes, cut, ino) ?? this.#fetchInode(cut, ino);
  }

  async #fetchInode(cut: number, ino: InodeNumber): Promise<Inode> {
    const inode = await this.ask(cut, (view) => view.fetchInode(ino, false));
    if (inode === null) throw quickError("STALE_HANDLE", `the snapshot has no inode ${ino}`);
    return this.keep(cut, inode);
  }

  keep(cut: number, inode: Inode): Inode {
    return this.#inodes.set(`${cut}/${inode.ino}`, inode);
  }

  async child(cut: number, parent: InodeNumber, name: Name): Promise<Inode> {
    const found = await this.ask(cut, (view) => view.fetchDirent(parent, name, false));
    if (found === null) throw quickError("NOT_FOUND", `${name} in directory ${parent} of a snapshot`);
    return found.inode === null ? this.inode(cut, found.dirent.ino) : this.keep(cut, found.inode);
  }

  async xattr(cut: number, { ino, xattrNames }: Inode, name: string): Promise<Uint8Array | null> {
    if (!xattrNames.includes(name)) return null;
    const value = this.#kept(this.#xattrs, cut, `${ino}/${name}`) ?? (await this.ask(cut, (view) => view.fetchXattr(ino, name)));
    return value && this.#xattrs.set(`${cut}/${ino}/${name}`, value);
  }

  /** A page that has the first entry behind the cookie, if there is one. */
  async page(cut: number, directory: InodeNumber, cookie: number): Promise<Page> {
    const kept = this.#kept(this.#pages, cut, directory);
    if (kept !== undefined && kept.after <= cookie && (kept.isEnd || cookie < (kept.entries.at(-1)?.cookie ?? 0))) return kept;
    const page = await this.ask(cut, (view) => view.fetchDirectory(directory, cookie, pageEntries, false));
    return this.#pages.set(`${cut}/${directory}`, { ...page, after: cookie });
  }
}

function isStale(reason: unknown): boolean {
  return reason instanceof CfsError && reason.code === "STALE_HANDLE";
}
