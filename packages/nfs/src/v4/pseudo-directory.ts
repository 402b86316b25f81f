/**
 * NFSv4 has one tree for the whole server. These read-only directories lead from its root to the
 * shares. The handle of each one is the tag of its path.
 */
import type { Time } from "@cfs/vfs";
import type { Sender } from "../rpc/dispatcher.ts";
import type { FileStatus } from "../shares/file-tree.ts";
import { tagOf } from "../shares/share.ts";
import type { Share } from "../shares/share.ts";
import { refusal } from "../status.ts";

export class PseudoDirectory {
  readonly share: null = null;
  readonly id: string;
  readonly handle: string;
  readonly status: FileStatus;
  readonly children: Map<string, PseudoDirectory | Share> = new Map();
  readonly #shares: readonly Share[];

  /** `path` ends with a slash, and all shares are below it. */
  constructor(path: string, shares: readonly Share[], time: Time) {
    this.id = this.handle = tagOf(path);
    this.#shares = shares;
    for (const [name, below] of Map.groupBy(shares, (share) => share.path.slice(path.length).split("/")[0] ?? ""))
      this.children.set(name, below.find((share) => share.path === path + name) ?? new PseudoDirectory(`${path}${name}/`, below, time));
    this.status = {
      kind: "directory",
      mode: 0o555,
      nlink: 2 + this.children.size,
      uid: 0,
      gid: 0,
      rdev: 0,
      sizeBytes: 0,
      allocatedBytes: 0,
      atime: time,
      mtime: time,
      ctime: time,
    };
  }

  child(name: string): PseudoDirectory | Share {
    const child = this.children.get(name);
    if (child === undefined) throw refusal("NOENT");
    return child;
  }

  allows(sender: Sender): boolean {
    return this.#shares.some((share) => share.allows(sender));
  }

  /** This directory and all below it. */
  all(): PseudoDirectory[] {
    return [this, ...[...this.children.values()].flatMap((child) => (child instanceof PseudoDirectory ? child.all() : []))];
  }
}
