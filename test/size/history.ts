/**
 * The commands of five years, run on the real state machine without a log. So a bed has all keys
 * and sums that its rules ask for, and the generator knows none of their formats.
 */
import { assert, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { applyCommand, KvState, MemoryKv, regionBytes, rulesWithDerivedKeys } from "@cfs/namespace";
import type {
  ChunkShape,
  Command,
  DriveSite,
  KvKey,
  MakeNode,
  Moment,
  OrderedKv,
  SnapshotChange,
  Write,
  WriteSource,
} from "@cfs/namespace";
import { MemoryShards } from "../../packages/testkit/src/memory-shards.ts";
import { inlineBytesOf, tableBytesOf } from "./hollow-segments.ts";
import { code, dataBytes, files, fragmentBytes, parts, width } from "./layout.ts";
import type { Layout } from "./layout.ts";

export type Records = Map<KvKey, Uint8Array>;

export const snapshotName = "old";
/** The snapshot alone has this file of each album of the archive. */
export const heldFile: number = files.large + 1;

const caller = { uid: 0, gid: 0, groups: null };
const context = { clientId: null, payloadIndex: 0, payloadOffsetBytes: 0, term: 1 };
const [firstSec, historySec] = [1_600_000_000, 5 * 365 * 86_400];
const cut = 1;
/** The compactor finds work in so many albums. Its copies are really stored, so they are few. */
const thinCount = 4;
const caches = { inodes: 256, dirents: 256, regions: 256, segments: 256, others: 1_024 };

function making(parent: InodeNumber, name: string, ino: InodeNumber, kind: "file" | "directory", time: Moment): MakeNode {
  const mode = kind === "file" ? 0o644 : 0o755;
  return { type: "makeNode", parent, name: name as Name, ino, kind, mode, umask: 0, rdev: 0, target: null, caller, time };
}

/** Adds the directories above the albums. Only these need transactions. */
export function addTops(layout: Layout, records: readonly Records[]): void {
  const kvs = records.map(() => new MemoryKv());
  records.forEach((own, shard) => kvs[shard]?.write(Array.from(own, ([key, value]) => ({ key, value }))));
  const shards = new MemoryShards({ shardCount: kvs.length, isScattered: false }, kvs);
  const make = (parent: InodeNumber, name: string, ino: InodeNumber): void => {
    const command = making(parent, name, ino, "directory", { sec: firstSec, nsec: 0 });
    assert(shards.apply({ shard: 0, command, clientId: null, seq: 0, index: 0 }).errno === 0, "an empty file system takes a directory");
  };
  for (const part of parts) {
    make(rootInode, part, layout.topOf(part, null));
    for (const shard of kvs.keys()) make(layout.topOf(part, null), `s${shard}`, layout.topOf(part, shard));
  }
  if (layout.shape.serverCount > 1 && layout.shape.rulesVersion >= rulesWithDerivedKeys) addTopology(shards.states);
  shards.states.forEach((state, shard) => store(state, records[shard] as Records));
}

/** Real shards get it with their first gigabytes. Else a start would rewrite all segments. */
function addTopology(states: readonly KvState[]): void {
  const drives = new Map<number, DriveSite>();
  for (const { index, driveClass = "" } of states[0]?.superblock()?.drives ?? []) {
    const host = index - (index % width);
    drives.set(index, { host, domain: host, driveClass });
  }
  const command: Command = { type: "changeSpreads", topology: { epoch: firstSec, drives }, segments: [] };
  for (const state of states) assert(applyCommand(state, command, context).errno === 0, "an empty shard takes a topology");
}

function store(state: KvState, records: Records): void {
  for (const { key, value } of state.encodeDirty()) {
    if (value === null) records.delete(key);
    else records.set(key, value);
  }
}

export class ShardHistory {
  readonly #layout: Layout;
  readonly #shard: number;
  readonly #records: Records;
  readonly #state: KvState;
  #time: Moment = { sec: firstSec, nsec: 0 };

  constructor(layout: Layout, shard: number, records: Records) {
    this.#layout = layout;
    this.#shard = shard;
    this.#records = records;
    // Commands never scan, so the records are sorted only once, at the end.
    this.#state = new KvState({ get: (key) => records.get(key) ?? null } as OrderedKv, caches);
  }

  /** Adds all albums of the shard to its records. */
  run(): void {
    const [layout, state] = [this.#layout, this.#state];
    const { albumCount, shardCount } = layout.shape;
    const albums = Array.from({ length: Math.ceil((albumCount - this.#shard) / shardCount) }, (_, at) => this.#shard + at * shardCount);
    const superblock = state.superblock();
    assert(superblock?.rulesVersion === layout.shape.rulesVersion, "the empty file system has the rules of the bed");
    state.setSuperblock({ ...superblock, nextInodeCount: layout.countOf(this.#shard + albums.length * shardCount, 0) });
    const archived = albums.filter((album) => layout.partOf(album) === "archive");
    for (const album of archived) this.#addAlbum(album);
    if (albumCount > 0) this.#addSnapshot();
    for (const album of archived) this.#unlink(album, heldFile);
    for (const album of albums.slice(archived.length)) this.#addAlbum(album);
    store(state, this.#records);
  }

  #apply(command: Command): void {
    const { errno } = applyCommand(this.#state, command, context);
    if (errno !== 0) throw new Error(`shard ${this.#shard} of the bed has refused ${command.type} with errno ${errno}`);
  }

  #addSnapshot(): void {
    const apply = (change: SnapshotChange): void => this.#apply({ type: "changeSnapshots", change });
    const [root, timeMs] = [this.#layout.topOf("archive", null), this.#time.sec * 1000];
    apply({ kind: "adopt", names: [] });
    apply({ kind: "keep", cut });
    if (this.#shard > 0) return;
    apply({ kind: "reserve", cut });
    apply({ kind: "add", snapshot: { name: snapshotName as Name, cut, root, path: "/archive", timeMs, isScheduled: false } });
  }

  #addAlbum(album: number): void {
    const layout = this.#layout;
    const inodeOf = (file: number): InodeNumber => layout.inodeOf(album, file);
    const [parent, sec] = [inodeOf(files.directory), firstSec + Math.floor((historySec * album) / layout.shape.albumCount)];
    const time = (this.#time = { sec, nsec: (album * 7_654_321) % 1e9 });
    this.#apply(making(layout.topOf(layout.partOf(album), this.#shard), `a${album}`, parent, "directory", time));
    for (let file = 0; file < files.directory; file++) this.#apply(making(parent, `f${file}`, inodeOf(file), "file", time));
    for (const number of layout.pieces.keys()) this.#addSegment(layout.turnOf(album, number));
    for (let file: number = files.inline; file < files.directory; file++) {
      const bytes = inlineBytesOf(album, file);
      this.#apply(this.#writing(inodeOf(file), 0, bytes.length, { kind: "inline", bytes }));
    }
    const [source, target] = [inodeOf(files.large), inodeOf(files.clone)];
    const lengthBytes = this.#state.inode(source)?.sizeBytes ?? 0;
    this.#apply({ type: "copyRange", source, sourceOffsetBytes: 0, target, targetOffsetBytes: 0, lengthBytes, caller, time });
    this.#apply({ type: "link", ino: inodeOf(files.small), parent, name: "link" as Name, caller, time });
    // A server that is 80 % full leaves an eighth of garbage alone.
    const isThin = album < thinCount && layout.partOf(album) === "archive";
    for (let count = isThin ? 6 : 1; count > 0; count--) this.#unlink(album, files.large - count);
    store(this.#state, this.#records);
  }

  #writing(ino: InodeNumber, offsetBytes: number, lengthBytes: number, source: WriteSource): Write {
    return {
      type: "write",
      ino,
      offsetBytes,
      lengthBytes,
      source,
      setTimes: true,
      killSetId: false,
      spill: false,
      caller,
      time: this.#time,
    };
  }

  #addSegment(turn: number): void {
    const layout = this.#layout;
    const { id, album, pieces } = layout.segmentAt(turn);
    const chunks: ChunkShape[] = [];
    const writes = pieces.map(({ file, offsetBytes, lengthBytes, storedOffsetBytes }) => {
      const extents = [];
      for (let at = 0; at < lengthBytes; at += regionBytes) {
        const rawBytes = Math.min(regionBytes, lengthBytes);
        extents.push({
          lengthBytes: rawBytes,
          source: { kind: "chunk", segment: id, chunkIndex: chunks.length, rawOffsetBytes: 0 } as const,
        });
        chunks.push({ storedOffsetBytes: storedOffsetBytes + at, storedBytes: rawBytes, rawBytes, codec: 0 });
      }
      return this.#writing(layout.inodeOf(album, file), offsetBytes, lengthBytes, { kind: "extents", extents });
    });
    const places = [];
    for (let index = 0; index < width; index++) places.push(layout.placeOf(turn, index));
    // Like a real stamp, it does not compress.
    const stamp = inlineBytesOf(turn, files.inline).toString("hex");
    const segment = { id, k: code.k, m: code.m, fragmentBytes, segmentBytes: dataBytes + tableBytesOf(pieces), places, chunks, stamp };
    this.#apply({ type: "writeSegment", segment, writes });
  }

  #unlink(album: number, file: number): void {
    const [parent, ino] = [this.#layout.inodeOf(album, files.directory), this.#layout.inodeOf(album, file)];
    this.#apply({ type: "unlink", parent, name: `f${file}` as Name, directory: false, caller, time: this.#time });
    while (this.#state.isZombie(ino)) this.#apply({ type: "dropContent", ino, regionsMax: 256 });
  }
}
