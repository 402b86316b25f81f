/**
 * The records that calls of mounts read, to prefetch them (kv/prefetch.ts). A record that is not
 * named here costs a wait of the event loop, and no more. Null means that all are in memory.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand } from "../commands.ts";
import type { BackReference } from "../dedupe/dedupe-records.ts";
import { fillCache, inSteps } from "../kv/prefetch.ts";
import { dropAtOnceRegionsMax } from "../operations/remove-node.ts";
import { refersBack } from "../references/reference-state.ts";
import { live } from "../snapshots/snapshot-records.ts";
import type { ReadableState } from "../snapshots/view.ts";
import type { KvState } from "./kv-state.ts";
import { regionBytes } from "./records.ts";

/** Null for a shard of another node. */
type StateOf = (ino: InodeNumber) => KvState | null;
type Loading = Promise<unknown> | null;

interface Need {
  /** Default: the present. */
  readonly cut?: number | undefined;
  readonly withInline?: boolean;
  readonly xattrName?: string;
  /** A change also looks at old versions and back references. */
  readonly isChange?: boolean;
  /** A worker empties a large file later, and only a snapshot needs the bytes of a small one. */
  readonly isDelete?: boolean;
}

interface Range {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

const regionsMax = 64;
const usesMax = 1024;
const change: Need = { isChange: true };

function together(all: readonly Loading[]): Loading {
  const waits = all.filter((one) => one !== null);
  return waits.length === 0 ? null : Promise.all(waits);
}

function readIn<Value>(state: KvState, ino: InodeNumber, { cut = live, isChange }: Need, read: (view: ReadableState) => Value): Value {
  if (isChange === true && state.versions.mayShow(ino)) read(state.at(state.versions.newest));
  return read(state.at(cut));
}

export function prefetchInodes(stateOf: StateOf, inos: readonly InodeNumber[], need: Need): Loading {
  const { withInline, xattrName = "" } = need;
  const read = (ino: InodeNumber, state: KvState): void =>
    readIn(state, ino, need, (view) => {
      const inode = view.inode(ino);
      if (inode !== null && withInline === true) view.inline(inode);
      if (inode?.xattrNames.includes(xattrName) === true) view.xattr(ino, xattrName);
    });
  return together(Array.from(Map.groupBy(inos, stateOf), ([state, own]) => state?.prefetch(own, read) ?? null));
}

/**
 * As `prefetchInodes`, for the many inodes of a listing. Their keys are known, so each shard reads
 * them by one call, also in a state that is not cold. Only versions and xattrs are rehearsed.
 */
export function loadInodes(stateOf: StateOf, inos: readonly InodeNumber[], need: Need): Loading {
  const load = ({ listed: { inodes, inlines }, frozen: { kv } }: KvState, own: readonly InodeNumber[]): Loading => {
    const hasInline = (ino: InodeNumber): boolean => (inodes.cached(ino)?.inlineBytes ?? 0) > 0;
    return inSteps(
      () => fillCache(kv, inodes.beginFill(own)),
      () => (need.withInline === true ? fillCache(kv, inlines.beginFill(own.filter(hasInline))) : null),
    );
  };
  return inSteps(
    () => together(Array.from(Map.groupBy(inos, stateOf), ([state, own]) => state && load(state, own))),
    () => (need.cut === undefined && need.xattrName === undefined ? null : prefetchInodes(stateOf, inos, need)),
  );
}

/** The directory, the entry and its inode. */
export function prefetchEntry(stateOf: StateOf, parent: InodeNumber, name: Name, need: Need): Loading {
  let ino: InodeNumber | undefined;
  const read = (_name: Name, state: KvState): unknown => (ino = readIn(state, parent, need, (view) => view.dirent(parent, name))?.ino);
  return inSteps(
    () => together([prefetchInodes(stateOf, [parent], need), stateOf(parent)?.prefetch([name], read) ?? null]),
    () => (ino === undefined ? null : prefetchInodes(stateOf, [ino], need)),
  );
}

/** The inode, the first regions of the range, and their segments. */
export function prefetchContent(stateOf: StateOf, { ino, offsetBytes, lengthBytes }: Range, need: Need): Loading {
  const state = stateOf(ino);
  if (state === null) return null;
  const uses = new Map<string, BackReference>();
  let indexes: readonly number[] = [];
  const findRegions = (): void => {
    const withInline = need.isDelete === true ? state.versions.mayShow(ino) : need.withInline;
    const inode = readIn(state, ino, need, (view) => (withInline === false ? view.inode(ino) : view.inodeWithInline(ino)));
    if (inode?.hasExtents !== true) return;
    const begin = Math.floor(offsetBytes / regionBytes);
    const end = Math.ceil(Math.min(offsetBytes + lengthBytes, inode.sizeBytes) / regionBytes);
    const isLeft = need.isDelete === true && inode.allocatedBytes > dropAtOnceRegionsMax * regionBytes;
    if (!isLeft) indexes = Array.from({ length: Math.min(end - begin, regionsMax) }, (_, at) => begin + at);
    if ((need.cut ?? live) === live) state.findRegions(ino, { begin, end: begin + 1, countMax: 1, isBackward: false });
  };
  const findSegments = (index: number): void => {
    for (const { source } of readIn(state, ino, need, (view) => view.region(ino, index))?.extents ?? [])
      if (source.kind === "chunk" && uses.size < usesMax) uses.set(`${source.segment} ${index}`, { segment: source.segment, ino, index });
  };
  const readSegment = (use: BackReference): void => {
    const segment = state.segment(use.segment);
    if (need.isChange === true && segment !== null && refersBack(segment)) state.references.extentCount(use);
  };
  return inSteps(
    () => state.prefetch([ino], findRegions),
    () => state.prefetch(indexes, findSegments),
    () => state.prefetch(uses.values(), readSegment),
  );
}

export function prefetchCommand(stateOf: StateOf, command: ClientCommand): Loading {
  const inode = (ino: InodeNumber): Loading => prefetchInodes(stateOf, [ino], change);
  const entry = (parent: InodeNumber, name: Name): Loading => prefetchEntry(stateOf, parent, name, change);
  const content = (ino: InodeNumber, offsetBytes: number, lengthBytes = Infinity, need = change): Loading =>
    prefetchContent(stateOf, { ino, offsetBytes, lengthBytes }, need);
  const reaped = (ino: InodeNumber): Loading => content(ino, 0, Infinity, { ...change, isDelete: true });
  switch (command.type) {
    case "makeNode":
      return command.name === null ? inode(command.parent) : entry(command.parent, command.name);
    case "unlink":
      return together([entry(command.parent, command.name), command.reaps === undefined ? null : reaped(command.reaps)]);
    case "link":
      return together([entry(command.parent, command.name), inode(command.ino)]);
    case "rename":
      return together([entry(command.parent, command.name), entry(command.newParent, command.newName)]);
    case "setAttributes":
      return command.sizeBytes === null ? inode(command.ino) : content(command.ino, command.sizeBytes);
    case "setXattr":
      return prefetchInodes(stateOf, [command.ino], { ...change, xattrName: command.name });
    case "setFlags":
      return inode(command.ino);
    case "write":
    case "allocate":
      return content(command.ino, command.offsetBytes, command.lengthBytes);
    case "copyRange": {
      const { source, sourceOffsetBytes, target, targetOffsetBytes, lengthBytes, cut } = command;
      return together([content(source, sourceOffsetBytes, lengthBytes, { cut }), content(target, targetOffsetBytes, lengthBytes)]);
    }
    case "reap":
      return reaped(command.ino);
  }
}
