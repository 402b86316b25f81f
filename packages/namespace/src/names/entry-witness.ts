/**
 * Cross-checks the entry count of a directory before a command relies on it. An rmdir that trusts
 * a count that is too low would cut the files off.
 *
 * The witness is a scan, which a command cannot wait for. So the leader looks first, and raises the
 * count with a command of its own. No command changes the difference between the two, so one look
 * serves for as long as the record is in memory.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Command } from "../commands.ts";
import { direntKeyEnd, direntKeyFrom } from "../format/keys.ts";
import { scanMerged } from "../state/kv-scan.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Inode } from "../state/records.ts";

export interface WitnessedShard {
  readonly state: KvState;
  run(command: Command): Promise<unknown>;
}

/** A larger directory is checked when it has become smaller. */
export const witnessedEntriesMax: number = 1_024;

const looks = new WeakMap<Inode, Promise<void> | "done">();

/**
 * Null if there is nothing to wait for. `whenQuiet` resolves when earlier commands are applied:
 * they can end at a count of zero, and so shrink the difference.
 */
export function confirmEntries(shard: WitnessedShard, ino: InodeNumber, whenQuiet?: () => Promise<void>): Promise<void> | null {
  const inode = witnessed(shard.state, ino);
  if (inode === null) return null;
  const known = looks.get(inode);
  if (known !== undefined) return known === "done" ? null : known;
  const look = raiseCount(shard, ino, whenQuiet).then(
    () => void looks.set(inode, "done"),
    (reason: unknown) => {
      looks.delete(inode);
      throw reason;
    },
  );
  looks.set(inode, look);
  return look;
}

/** A look ahead of the command, so that many can run at once. It leaves a wrong count alone. */
export function confirmEntriesEarly(state: KvState, ino: InodeNumber): Promise<void> | null {
  const inode = witnessed(state, ino);
  if (inode === null || looks.has(inode)) return null;
  return uncountedEntries(state, ino).then((count) => {
    if (count === 0 && !looks.has(inode)) looks.set(inode, "done");
  });
}

function witnessed(state: KvState, ino: InodeNumber): Inode | null {
  const inode = state.inode(ino);
  return inode?.kind === "directory" && inode.nlink > 0 && inode.entryCount <= witnessedEntriesMax ? inode : null;
}

async function raiseCount(shard: WitnessedShard, ino: InodeNumber, whenQuiet?: () => Promise<void>): Promise<void> {
  if ((await uncountedEntries(shard.state, ino)) === 0) return;
  await whenQuiet?.();
  const entryDelta = await uncountedEntries(shard.state, ino);
  if (entryDelta === 0) return;
  shard.state.noteDamage(`the number of entries of directory ${ino} was too small`);
  await shard.run({ type: "mend", items: [{ kind: "inode", ino, nlinkDelta: 0, entryDelta, allocatedDelta: 0, parent: 0 }] });
}

async function uncountedEntries(state: KvState, ino: InodeNumber): Promise<number> {
  try {
    const { length } = await scanMerged(state.direntScanParts(ino), direntKeyFrom(ino, 0), direntKeyEnd(ino), 2 * witnessedEntriesMax);
    return Math.max(0, length - (state.inode(ino)?.entryCount ?? length));
  } catch (reason) {
    // Names that cannot be read may exist.
    if (reason instanceof CfsError && reason.code === "CORRUPT") return 1;
    throw reason;
  }
}
