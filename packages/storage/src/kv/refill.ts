/**
 * Makes a directory a whole copy of a store that goes on, one page between two flushes. A copy that
 * is only out of date keeps its records, and gets the pages that differ.
 *
 * Invariant: the marker calls the copy incomplete from before the first change until the last page.
 * Flushes go to it from the start, so it is current below the cursor.
 */
import { CfsError } from "@cfs/core";
import type { Serial } from "@cfs/core";
import type { KvKey } from "@cfs/namespace";
import type { RocksPage } from "@cfs/native";

import type { Engine, EngineMaker, KvSettings, Member, MirroredKvListener } from "./kv-options.ts";
import { noteKey } from "./last-batch.ts";
import { encodeBatch, keyEnd } from "./rocks-engine.ts";

export interface RefillParts {
  readonly engines: EngineMaker;
  readonly options: KvSettings;
  readonly listener: MirroredKvListener;
  readonly turns: Serial;
  readonly members: Member[];
  readonly batchNumber: () => number;
  readonly isClosing: () => boolean;
  /** Reads from a whole copy. */
  readonly fromAny: <T>(read: (engine: Engine) => Promise<T>) => Promise<T>;
  readonly drop: (member: Member, error: CfsError) => void;
}

const bytesMax = 256 << 10;

/** Nobody has the directory open. Without `mayKeep`, what is there goes. */
export async function refill(parts: RefillParts, directory: string, mayKeep: boolean): Promise<void> {
  const { engines, options, members } = parts;
  const kept = mayKeep ? await openOutdated(parts, directory) : null;
  if (kept === null) await engines.destroy(directory);
  const member: Member = { engine: kept ?? (await engines.open(directory, options)), isComplete: false };
  if (!(await join(parts, member))) return;
  try {
    await fill(parts, member);
  } catch (reason) {
    const error = CfsError.from(reason);
    if (kept === null || error.code !== "CORRUPT" || !members.includes(member)) return parts.drop(member, error);
    members.splice(members.indexOf(member), 1);
    await member.engine.close();
    await refill(parts, directory, false);
  }
}

/** A copy gets one such chance: after any failure it is incomplete, and is emptied. */
async function openOutdated({ engines, options }: RefillParts, directory: string): Promise<Engine | null> {
  let engine: Engine | null = null;
  try {
    engine = await engines.open(directory, options);
    const marker = engine.marker();
    if (marker?.isComplete === true && marker.storeId === options.storeId) {
      await engine.write([], { ...marker, isComplete: false });
      return engine;
    }
  } catch (reason) {
    // What is wrong with the drive shows again when the directory is emptied.
    if (!(reason instanceof CfsError)) throw reason;
  }
  await engine?.close();
  return null;
}

async function join({ turns, options, members, isClosing }: RefillParts, member: Member): Promise<boolean> {
  let isJoined = false;
  try {
    await turns.run(async () => {
      if (isClosing()) return;
      await member.engine.write([], { storeId: options.storeId, batchNumber: 0, isComplete: false });
      members.push(member);
      isJoined = true;
    });
  } finally {
    if (!isJoined) await member.engine.close();
  }
  return isJoined;
}

async function fill(parts: RefillParts, member: Member): Promise<void> {
  let entryCount = 0;
  const step = async (begin: KvKey): Promise<KvKey | null> => {
    if (parts.isClosing() || !parts.members.includes(member)) return null;
    if (member.isDamaged === true) throw new CfsError("CORRUPT", `${member.engine.directory} has failed to store a batch`);
    const { count, next } = await copyPage(parts, member.engine, begin);
    member.isComplete = next === null;
    parts.listener.onResync(member.engine.directory, (entryCount += count), member.isComplete);
    return next;
  };
  for (let cursor: KvKey | null = ""; cursor !== null;) cursor = await parts.turns.run(step.bind(null, cursor));
}

async function copyPage({ fromAny, options, batchNumber }: RefillParts, target: Engine, begin: KvKey): Promise<Omit<RocksPage, "bytes">> {
  const read = (end: KvKey): Promise<RocksPage> => fromAny((engine) => engine.page({ begin, end, form: "writes", bytesMax }));
  let wanted = await read(keyEnd);
  const range = { begin, end: wanted.next ?? keyEnd, bytesMax };
  const [found, lists] = [await target.page({ ...range, form: "writes" }), [] as Buffer[]];
  if (found.next !== null || !found.bytes.equals(wanted.bytes)) {
    const deletes = await target.page({ ...range, form: "deletes" });
    // The copy has many records here that are gone.
    if (deletes.next !== null) wanted = { ...(await read(deletes.next)), next: deletes.next };
    lists.push(deletes.bytes, wanted.bytes);
  }
  const isComplete = wanted.next === null;
  if (isComplete) lists.push(...encodeBatch([{ key: noteKey, value: await fromAny(async (engine) => engine.get(noteKey)) }]));
  if (lists.length > 0) await target.write(lists, { storeId: options.storeId, batchNumber: batchNumber(), isComplete });
  return wanted;
}
