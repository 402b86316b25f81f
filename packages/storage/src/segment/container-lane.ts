/** Where the next fragments of a drive go (containers.ts). */
import type { FragmentPlace } from "@cfs/namespace";
import type { HeldFragment } from "@cfs/native";
import type { IoFile } from "../device/io.ts";

/** A place on one drive. */
export type ContainerPlace = Pick<FragmentPlace, "container" | "offsetBytes">;

export interface Current {
  readonly number: number;
  readonly file: IoFile;
  readonly sizeBytes: number;
  usedBytes: number;
}

/** A fragment in memory of the pool, or in that of a drive thread. */
export type StorableFragment = Uint8Array | HeldFragment;

/** Fragments that lie side by side. They share one write and one sync, so one list is empty. */
export interface Run {
  readonly fragments: Uint8Array[];
  readonly held: HeldFragment[];
  sizeBytes: number;
  readonly stored: Promise<ContainerPlace>;
}

/** The writes of one lifetime. */
export interface Lane {
  readonly lifetime: "newData" | "oldData";
  current: Current | null;
  /** Of runs that have no place yet. */
  unplacedBytes: number;
  gathering: Run | null;
  lastWrite: Promise<unknown>;
}

export function newLane(lifetime: Lane["lifetime"]): Lane {
  return { lifetime, current: null, unplacedBytes: 0, gathering: null, lastWrite: Promise.resolve() };
}

export function unusedOf({ current }: Lane): number {
  return current === null ? 0 : current.sizeBytes - current.usedBytes;
}
