/**
 * Open files, and what hangs on them, in the hand-over.
 *
 *     files, directories   by handle | request | ino | errors seen | flags | sees writes | uid | gid | pid | judged | groups … |
 *     lockHolders          by number | ino | is whole | owner, upper half | lower half | state | handles … |
 *     orphans              by ino
 */
import { CfsError } from "@cfs/core";
import type { FileLock, InodeNumber } from "@cfs/core";
import type { HandOver } from "./hand-over.ts";
import type { FileHandle } from "./handles.ts";
import { LatchedErrors } from "./latched-errors.ts";
import type { Shelf, ShelfRecord } from "./shelves.ts";

export type LockOwner = Pick<FileLock, "kind" | "ino" | "owner">;

const states = ["asked", "granted", "lost"] as const;

export interface Holder {
  readonly key: number;
  readonly owner: LockOwner;
  readonly handles: Set<number>;
  state: (typeof states)[number];
}

export function encodeHandle(request: number, file: Pick<FileHandle, "ino" | "errorsSeen" | "caller"> & Partial<FileHandle>): number[] {
  const { uid, gid, pid, groups } = file.caller;
  const values = [request, file.ino, file.errorsSeen, file.flags ?? 0, file.mustSeeWrites === true ? 1 : 0, uid, gid, pid, groups ? 0 : 1];
  return groups === null ? values : values.concat(groups);
}

export function decodeHandle({ key, values }: ShelfRecord): FileHandle {
  const [, ino, errorsSeen = 0, flags = 0, seesWrites, uid = 0, gid = 0, pid = 0, judged, ...groups] = values;
  const caller = { uid, gid, pid, groups: judged === 1 ? null : groups };
  return { handle: key, ino: ino as InodeNumber, flags, caller, mustSeeWrites: seesWrites === 1, errorsSeen };
}

/** A database locks again and again under one name. */
let lastOwner = { text: "", upper: 0, lower: 0 };

export function encodeOwner({ ino, kind, owner: text }: LockOwner): number[] {
  if (text !== lastOwner.text)
    lastOwner = { text, upper: Number.parseInt(text.slice(0, 8), 16), lower: Number.parseInt(text.slice(8), 16) };
  return [ino, kind === "whole" ? 1 : 0, lastOwner.upper, lastOwner.lower];
}

export function decodeOwner([ino, isWhole, upper = 0, lower = 0]: readonly number[]): LockOwner {
  const owner = [upper, lower].map((half) => half.toString(16).padStart(8, "0")).join("");
  return { ino: ino as InodeNumber, kind: isWhole === 1 ? "whole" : "range", owner };
}

export function keepHolder(shelf: Shelf, { key, owner, state, handles }: Holder): void {
  const values = encodeOwner(owner);
  values.push(states.indexOf(state));
  for (const handle of handles) values.push(handle);
  shelf.put(key, values);
}

export function keptHolders(handOver: HandOver): Holder[] {
  const records = handOver.shelf("lockHolders").all();
  return records.map(({ key, values }) => ({
    key,
    owner: decodeOwner(values),
    handles: new Set(values.slice(5)),
    state: states[values[4] as 0 | 1 | 2],
  }));
}

export function keptOpenInodes(handOver: HandOver): InodeNumber[] {
  const records = [...handOver.shelf("files").all(), ...handOver.shelf("directories").all()];
  return [...new Set(records.map((record) => decodeHandle(record).ino))];
}

/** Also those of snapshots, with the numbers that the kernel knows. */
export function keptOpenFiles(handOver: HandOver): Pick<FileHandle, "handle" | "ino">[] {
  const inSnapshots = handOver.shelf("snapshotFiles").all();
  const live = handOver.shelf("files").all();
  return [...live.map(decodeHandle), ...inSnapshots.map(({ key, values: [node] }) => ({ handle: key, ino: node as InodeNumber }))];
}

/** Drops the handles that the kernel never got, and the locks of a close that had begun. */
export function dropUnfinishedHandles(handOver: HandOver): void {
  const files = handOver.shelf("files");
  for (const shelf of [files, handOver.shelf("directories")])
    for (const { key, values } of shelf.all()) if (handOver.shelf("requests").has(values[0] ?? 0)) shelf.delete(key);
  for (const { key, handles } of keptHolders(handOver))
    if ([...handles].some((handle) => !files.has(handle))) handOver.shelf("lockHolders").delete(key);
}

/** The server has ended the session while the mount had no worker. */
export function loseKeptSession(handOver: HandOver, message: string, hadChanges: boolean): void {
  for (const holder of keptHolders(handOver))
    if (holder.state === "granted") keepHolder(handOver.shelf("lockHolders"), { ...holder, state: "lost" });
  if (!hadChanges) return;
  const [errors, error] = [
    new LatchedErrors(handOver.shelf("errors")),
    new CfsError("IO", `the session with the server has ended: ${message}`),
  ];
  for (const ino of keptOpenInodes(handOver)) errors.latch(ino, error);
}

/** It begins empty. The server decides on those that a worker before has left. */
export class KeptOrphans extends Set<InodeNumber> {
  shelf: Shelf | undefined;

  override add(ino: InodeNumber): this {
    this.shelf?.put(ino, []);
    return super.add(ino);
  }

  override delete(ino: InodeNumber): boolean {
    this.shelf?.delete(ino);
    return super.delete(ino);
  }

  override clear(): void {
    for (const ino of this) this.delete(ino);
  }
}
