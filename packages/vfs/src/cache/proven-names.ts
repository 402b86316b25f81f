/**
 * Names that stay true while other mounts change their directory.
 *
 * Unlink, rename and link change the inode that a name leads to. So a name is true as long as the
 * record of its inode is cached, which needs a lease, and this mount has not changed that record.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Dirent } from "@cfs/namespace";
import type { DirectoryNames } from "./directory-names.ts";
import type { CachedInode, InodeCache } from "./inode-cache.ts";

interface Proof {
  readonly ino: InodeNumber;
  /** `CachedInode.id` and `changeSeq` at a time when the name was true. */
  readonly id: number;
  readonly changeSeq: number;
}

/** Above this number the older half goes. */
const namesMax = 32_768;

export class ProvenNames {
  readonly #inodes: Pick<InodeCache, "peek">;
  #proofs: Map<string, Proof> = new Map();

  constructor(inodes: Pick<InodeCache, "peek">) {
    this.#inodes = inodes;
  }

  /** The lease on the directory ends. */
  keep(directory: DirectoryNames): void {
    for (const { name, ino } of directory.names()) if (ino !== 0) this.add(directory.ino, name, ino);
  }

  /** The name is true now. */
  add(parent: InodeNumber, name: Name, ino: InodeNumber): void {
    const cached = this.#inodes.peek(ino);
    if (cached?.inode) this.#proofs.set(`${parent}/${name}`, proofOf(cached));
    if (this.#proofs.size > namesMax) this.#proofs = new Map([...this.#proofs].slice(-namesMax / 2));
  }

  /** Null if nothing is known of the name. */
  get(parent: InodeNumber, name: Name): Dirent | null {
    const proof = this.#proofs.size === 0 ? undefined : this.#proofs.get(`${parent}/${name}`);
    const cached = proof === undefined ? undefined : this.#inodes.peek(proof.ino);
    if (!cached?.inode || cached.id !== proof?.id || cached.changeSeq !== proof.changeSeq) return null;
    return { ino: cached.ino, kind: cached.inode.kind };
  }

  clear(): void {
    this.#proofs.clear();
  }
}

function proofOf({ ino, id, changeSeq }: CachedInode): Proof {
  return { ino, id, changeSeq };
}
