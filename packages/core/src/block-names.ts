/**
 * Servers give names to the blocks of files, and caches of clients keep blocks under these names.
 *
 * Invariant: one name never stands for two contents, in any cluster and after any restore. Only a
 * client that may read a block learns its name, and nobody can guess it.
 */

/** Block `n` of a file begins at `n` times this. Only the last one is shorter. */
export const namedBlockBytes: number = 1 << 20;
export const blockNameBytes: number = 16;
/** For one file in one request. */
export const blockNamesMax: number = 64;

/** `blockNameBytes` bytes, one in each character. */
export type BlockName = string;

export interface BlockNames {
  /**
   * One for each block that was asked for. Null: the block lies partly in the log or behind the
   * end, the client may not read it, or the server cannot say at once.
   */
  readonly names: readonly (BlockName | null)[];
  /** The cluster encrypts its drives. */
  readonly isSecret: boolean;
}
