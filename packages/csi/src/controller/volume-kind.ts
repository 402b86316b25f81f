/** What the Controller service needs of directories and of block volumes alike. */
import type { CapacityRange, Snapshot, Strings, Volume, VolumeContentSource, VolumeEntry } from "../messages.ts";
import { quoted, refusal } from "../status.ts";
import type { Source } from "./volume-records.ts";

/** A checked CreateVolume. */
export interface Wish {
  readonly name: string;
  readonly key: string;
  readonly range: CapacityRange;
  readonly settings: readonly string[];
  readonly source: Source | null;
}

/** Each id is well formed and of this kind. Each change may be repeated, also after a kill. */
export interface VolumeKind {
  /** Whether a volume of this kind has the key, also an unfinished one. */
  hasKey(key: string): Promise<boolean>;
  create(wish: Wish, signal: AbortSignal): Promise<Volume>;
  delete(id: string): Promise<void>;
  find(id: string): Promise<VolumeEntry | null>;
  /** Resolves with the new size. */
  expand(id: string, range: CapacityRange): Promise<number>;
  /** Those that the controller has made, in the order of their ids. */
  after(id: string): AsyncIterable<VolumeEntry>;
  /** Resolves with the publish context. */
  attach(id: string, nodeId: string, isReadOnly: boolean): Promise<Strings>;
  /** An empty `nodeId` means all nodes. */
  detach(id: string, nodeId: string): Promise<void>;
  snapshotIdOf(key: string): string;
  createSnapshot(key: string, volumeId: string): Promise<Snapshot>;
  deleteSnapshot(id: string): Promise<void>;
  findSnapshot(id: string): Promise<Snapshot | null>;
  /** In the order of their ids. With an empty `volumeId`, those of all volumes. */
  snapshotsAfter(id: string, volumeId: string): AsyncIterable<Snapshot>;
}

export function contentSourceOf(source: Source | null): VolumeContentSource | null {
  if (source === null) return null;
  return source.kind === "snapshot"
    ? { snapshot: { snapshotId: source.id }, volume: null }
    : { snapshot: null, volume: { volumeId: source.id } };
}

/** `problem` is empty for a healthy volume. */
export function entryOf(volume: Volume, problem: string): VolumeEntry {
  return { volume, status: { volumeCondition: { abnormal: problem !== "", message: problem || "the volume is healthy" } } };
}

export function snapshotOf(snapshotId: string, sourceVolumeId: string, sizeBytes: number, timeMs: number): Snapshot {
  const creationTime = { seconds: Math.floor(timeMs / 1000), nanos: Math.floor(timeMs % 1000) * 1e6 };
  return { snapshotId, sourceVolumeId, sizeBytes, creationTime, readyToUse: true };
}

export function missing(what: Source["kind"], id: string): Error {
  return refusal("NOT_FOUND", `there is no ${what} ${quoted(id)} in cfs`, "check the id, and the --server and --root of the controller");
}

export function conflict(what: Source["kind"], key: string, difference: string): Error {
  return refusal("EXISTS", `the ${what} ${key} exists with ${difference}`, "use another name");
}

export function foreign(id: string, verb: "delete" | "expand"): Error {
  const next = verb === "delete" ? "use the policy Retain, and delete it by hand" : "change its size by hand";
  return refusal("BUSY", `this controller has not made ${quoted(id)}, so it does not ${verb} it`, next);
}
