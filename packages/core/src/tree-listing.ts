/**
 * What a mount answers to the call `listTrees` of `cfs sync`, as JSON. Texts are byte strings.
 * Another format needs another name for the call.
 */

/** A name alone means: ask the kernel. Any other entry has no extended attributes. */
export type TreeRow =
  | readonly [name: string]
  | readonly [
      name: string,
      modeWithType: number,
      uid: number,
      gid: number,
      mtimeSec: number,
      mtimeNsec: number,
      sizeBytes: number,
      /** 0 unless the file has several names. */
      linkedInode: number,
      target: string,
    ];

export interface TreeListing {
  readonly name: string;
  readonly inode: number;
  /** All entries of the directory, and ".", sorted by name. */
  readonly rows: readonly TreeRow[];
  /** Some of its subdirectories. */
  readonly below: readonly TreeListing[];
}
