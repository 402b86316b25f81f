/**
 * Where the states of all shards of a node lie in one ordered key-value store.
 *
 * | "s" | shard u16 | generation u8 | key of a record |        a state; a snapshot from another replica comes in beside the state in force
 * | "m" | shard u16 |  →  | version u8 | generation u8 | isStaged u8 | stagedGeneration u8 | stagedIndex varint |
 * | "f" | shard u16 |  →  | version u8 | index varint | term varint |        the floor of a replica that was released
 * | "k" | shard u16 |  →  | version u8 | afterIndex varint | index varint | term varint |        the last skip
 *
 * Invariant: the record "m" names the one generation that counts; what lies in others is garbage,
 * and is removed.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { KeySpace } from "@cfs/namespace";
import type { KvKey, KvWrite, SnapshotKv } from "@cfs/namespace";
import { noFloor } from "raft-ts";
import type { LogPosition } from "raft-ts";
import type { GroupId } from "./group-log.ts";
import type { Skip } from "./state-machine.ts";

const version = 1;
const generations = 256;
const entriesPerScan = 1000;
const keyEnd: KvKey = "\xff".repeat(1024);

export interface StagedState {
  readonly generation: number;
  readonly index: number;
}

export interface StateHead {
  readonly generation: number;
  /** A whole snapshot that may become the state. */
  readonly staged: StagedState | null;
}

export function shardKey(letter: string, group: GroupId): KvKey {
  return letter + String.fromCharCode(group >>> 8, group & 0xff);
}

/** All keys of one generation of a shard's state begin with this. */
export function statePrefix(group: GroupId, generation: number): KvKey {
  return shardKey("s", group) + String.fromCharCode(generation);
}

/** The key space of one generation of a shard's state. */
export function stateSpace(kv: SnapshotKv, group: GroupId, generation: number): KeySpace {
  return new KeySpace(kv, statePrefix(group, generation));
}

export function readStateHead(kv: Pick<SnapshotKv, "get">, group: GroupId): StateHead {
  const bytes = kv.get(shardKey("m", group));
  if (bytes === null) return { generation: 0, staged: null };
  const reader = new ByteReader(bytes, `head of the state of shard ${group}`);
  if (reader.u8() !== version) throw new CfsError("CORRUPT", `the head of the state of shard ${group} has an unknown version`);
  const generation = reader.u8();
  const isStaged = reader.u8() === 1;
  const staged = { generation: reader.u8(), index: reader.varint() };
  reader.end();
  return { generation, staged: isStaged ? staged : null };
}

export function stateHeadWrite(group: GroupId, { generation, staged }: StateHead): KvWrite {
  const writer = new ByteWriter(16)
    .u8(version)
    .u8(generation)
    .u8(staged === null ? 0 : 1);
  return {
    key: shardKey("m", group),
    value: writer
      .u8(staged?.generation ?? 0)
      .varint(staged?.index ?? 0)
      .take(),
  };
}

export function readFloor(kv: SnapshotKv, group: GroupId): LogPosition {
  const bytes = kv.get(shardKey("f", group));
  if (bytes === null) return noFloor;
  const reader = new ByteReader(bytes, `floor of shard ${group}`);
  if (reader.u8() !== version) throw new CfsError("CORRUPT", `the floor of shard ${group} has an unknown version`);
  return { index: reader.varint(), term: reader.varint() };
}

export function floorWrite(group: GroupId, { index, term }: LogPosition): KvWrite {
  return { key: shardKey("f", group), value: new ByteWriter(24).u8(version).varint(index).varint(term).take() };
}

export function readSkip(kv: SnapshotKv, group: GroupId): Skip | null {
  const bytes = kv.get(shardKey("k", group));
  if (bytes === null) return null;
  const reader = new ByteReader(bytes, `skip of shard ${group}`);
  if (reader.u8() !== version) throw new CfsError("CORRUPT", `the skip of shard ${group} has an unknown version`);
  return { afterIndex: reader.varint(), index: reader.varint(), term: reader.varint() };
}

export function skipWrite(group: GroupId, { afterIndex, index, term }: Skip): KvWrite {
  return { key: shardKey("k", group), value: new ByteWriter(32).u8(version).varint(afterIndex).varint(index).varint(term).take() };
}

export function generationAfter(generation: number): number {
  return (generation + 1) % generations;
}

/** Removes the generations before and after the one in force, a page at a time. */
export async function clearBeside(kv: SnapshotKv, group: GroupId, generation: number, isStopped: () => boolean): Promise<void> {
  for (const other of [(generation + generations - 1) % generations, generationAfter(generation)]) {
    const prefix = statePrefix(group, other);
    // A scan from the first key would walk over all tombstones again.
    for (let begin: KvKey | null = prefix; begin !== null && !isStopped();)
      begin = await (kv.deletePage?.(begin, prefix + keyEnd) ?? deletePage(kv, begin, prefix + keyEnd));
  }
}

async function deletePage(kv: SnapshotKv, begin: KvKey, end: KvKey): Promise<KvKey | null> {
  const entries = await kv.scan({ begin, end, limit: entriesPerScan });
  const last = entries.at(-1);
  if (last === undefined) return null;
  kv.write(entries.map(({ key }) => ({ key, value: null })));
  await kv.flush({ sync: false });
  return last.key;
}
