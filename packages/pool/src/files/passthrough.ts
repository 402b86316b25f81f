/**
 * FUSE passthrough: the kernel reads large healthy files from their drives by itself.
 *
 * While an inode of the kernel has a backing file, every open of it must name that file, and
 * mmap(2) goes there directly. A shared writable map would then change the drive behind the parity.
 * So an open with O_RDWR gets ESTALE. The kernel looks the name up again and gets an alias: another
 * node number with the same st_ino and the same locks.
 * Invariant: no descriptor that can be mapped for writing has a backing file.
 * Source: fs/fuse/iomode.c and fs/fuse/passthrough.c of the kernel.
 */
import { constants } from "node:fs";
import { open } from "node:fs/promises";
import { ChurnMap, type InodeNumber, shardKeyOf } from "@cfs/core";
import { closeBacking, openBacking } from "@cfs/native/files";
import { hasPrivileges, quickError } from "@cfs/vfs/rules";
import type { Body } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import type { Commits } from "../parity/commits.ts";
import { pathBelow } from "../paths.ts";
import type { Store } from "../store.ts";

/** Smaller files gain little, so their reads are verified instead. */
const sizeBytesMin = 4 << 20;

export interface Backing {
  readonly id: number;
  readonly body: Body;
  readonly driveId: string;
}

/** One inode of the kernel that is open. */
interface OpenNode {
  readonly ino: InodeNumber;
  readonly backing: Backing | null;
  handles: number;
}

export class Passthrough {
  /** Null while passthrough is off. */
  deviceFd: number | null = null;
  onSplit: (ino: InodeNumber) => void = () => undefined;
  readonly #store: Store;
  readonly #commits: Commits;
  readonly #open = new ChurnMap<Item, OpenNode[]>();

  constructor(store: Store, commits: Commits) {
    this.#store = store;
    this.#commits = commits;
  }

  /** Then a change must reach the drive before it is answered. */
  isActive(item: Item): boolean {
    return this.#open.get(item)?.some(({ backing }) => backing?.body === item.body) === true;
  }

  isWanted(item: Item): boolean {
    const body = item.body as Body;
    return (
      this.deviceFd !== null &&
      body.sizeBytes >= sizeBytesMin &&
      !this.#open.has(item) &&
      !hasPrivileges(item.inode) &&
      this.#isSound(body) &&
      !this.#commits.isPending(body)
    );
  }

  /** Null if the file has to be read through the pool. */
  async register(item: Item): Promise<Backing | null> {
    const body = item.body as Body;
    const { root, record } = this.#store.drives.of(body);
    try {
      await using file = await open(pathBelow(root, body.path), constants.O_RDONLY | constants.O_NOFOLLOW);
      const { size, mtimeNs } = await file.stat({ bigint: true });
      const isUntouched = Number(size) === body.sizeBytes && mtimeNs === item.mtimeNs;
      const id = isUntouched && this.deviceFd !== null ? openBacking(this.deviceFd, file.fd) : 0;
      return id > 0 ? { id, body, driveId: record.id } : null;
    } catch {
      // The reads report the damage, and recover the bytes.
      return null;
    }
  }

  /** Counts a handle, and returns its backing id if it needs one. `offer` comes from `register`. */
  opened(item: Item, ino: InodeNumber, needsCache: boolean, offer: Backing | null): number | null {
    const isTaken = offer?.body === item.body && this.isWanted(item);
    if (!isTaken) this.#close(offer);
    const nodes = this.#open.get(item) ?? [];
    const node = nodes.find((one) => one.ino === ino) ?? { ino, backing: isTaken ? offer : null, handles: 0 };
    const cached = nodes.find(({ backing }) => backing === null);
    // Two inodes of the kernel must not cache pages of one file.
    if (node.backing === null ? cached !== undefined && cached !== node : needsCache || !this.#isCurrent(item, node.backing)) {
      let free = item.inode.ino;
      while (nodes.some((one) => one.ino === free)) free++;
      item.alias = shardKeyOf(cached?.ino ?? free);
      this.onSplit(ino);
      throw quickError("STALE_HANDLE", "the file has another node number now");
    }
    if (node.handles++ === 0) this.#open.set(item, [...nodes, node]);
    return node.backing?.id ?? null;
  }

  closed(item: Item, ino: InodeNumber): void {
    const nodes = this.#open.get(item) ?? [];
    const node = nodes.find((one) => one.ino === ino) as OpenNode;
    if (--node.handles > 0) return;
    this.#close(node.backing);
    if (nodes.length === 1) this.#open.delete(item);
    else nodes.splice(nodes.indexOf(node), 1);
  }

  #isSound(body: Body): boolean {
    return this.#store.drives.have(body) && !this.#store.catalog.damaged.has(body);
  }

  #isCurrent(item: Item, { body, driveId }: Backing): boolean {
    return body === item.body && this.#isSound(body) && this.#store.drives.of(body).record.id === driveId;
  }

  #close(backing: Backing | null): void {
    if (backing !== null && this.deviceFd !== null) closeBacking(this.deviceFd, backing.id);
  }
}
