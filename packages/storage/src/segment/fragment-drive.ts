/**
 * The port through which the store of segments sees a drive, on this node or on another one.
 *
 * What a drive promises: a fragment is on stable storage when `store` resolves; a place is never
 * used twice; a change that the serving node of an earlier term asks for is rejected with
 * STALE_HANDLE. Errors of the way to another node are UNREACHABLE: they say nothing about the
 * drive.
 * With `isBackground` no user waits: a hard disk may delay the request, and stored data is old.
 * `by` is absent in an epoch, where the drive was opened with its term.
 * Implementations: LocalDrive, and RemoteDrive of the server. One conformance suite runs on both.
 */
import type { FragmentPlace } from "@cfs/namespace";
import type { ShardTerm } from "./shard-fences.ts";
import type { SweepMark } from "./sweep-mark.ts";
import type { Bounds } from "./used-ranges.ts";

/**
 * `here`: it answers. `away`: its node does not answer and is expected back, so its data is rebuilt
 * for reads and stays where it is. `lost`: its data is to be stored elsewhere.
 */
export type DrivePresence = "here" | "away" | "lost";

/** The numbers [begin, end) are sealed, and wait for their sweep. */
export interface Unswept {
  readonly begin: number;
  readonly end: number;
}

export interface FragmentDrive {
  /** In the table of drives. */
  readonly index: number;
  /** The node that has it. Drives of one node can be lost together. */
  readonly node: number;
  readonly presence: DrivePresence;
  /** Set aside on the drive for fragments that are still to come. */
  readonly unusedBytes: number;
  /** Borrows the bytes until it settles. Their length is a multiple of 4096. */
  store(fragment: Uint8Array, isBackground?: boolean, by?: ShardTerm): Promise<FragmentPlace>;
  /**
   * Ends the borrowing of a fragment whose `store` has not settled. It may still be stored. A drive
   * without this method needs the bytes to the end.
   */
  withdraw?(fragment: Uint8Array): void;
  /**
   * Fills `target` from this offset inside the fragment; CORRUPT where the container ends early.
   */
  read(place: FragmentPlace, offsetBytes: number, target: Uint8Array, isBackground?: boolean): Promise<void>;
  /** Gives the space back. Harmless when it is gone already. */
  free(place: FragmentPlace, sizeBytes: number, by?: ShardTerm): Promise<void>;
  /** The containers from `begin` on in which nothing is stored any more. */
  oldContainers(by?: ShardTerm, begin?: number): Promise<readonly number[]>;
  /** Cuts one of these containers to `usedBytes`, or removes it when nothing in it is used. */
  trim(container: number, usedBytes: number, by?: ShardTerm): Promise<void>;
  /**
   * Seals the containers of earlier rosters, and those of this one if they are many. This call and
   * the next two need `rulesWithDerivedKeys`.
   */
  seal(lineage: number, by: ShardTerm): Promise<Unswept>;
  /**
   * The segments whose headers lie outside `used` in a sealed container. Both lists ascend. Null if
   * nothing takes space there.
   */
  strays(container: number, used: Bounds, by: ShardTerm): Promise<readonly number[] | null>;
  markSwept(mark: SweepMark, by: ShardTerm): Promise<void>;
}
