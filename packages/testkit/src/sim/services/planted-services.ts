/** Bugs to plant where services meet: proof that each kind of check notices something. */
import type { KvState } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { DriveCipher } from "@cfs/storage";
import { wallStartMs } from "../engine/sim-clock.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { aroundApply, plantedSnapshotBugs, plantedTrashBugs } from "../mount/planted-snapshots.ts";
import { chownKeepsCharge } from "../mount/planted-teams.ts";

export interface ServiceBug extends Partial<MountRules> {
  readonly cipher?: (cipher: DriveCipher) => void;
}

const rulesBeforeDrafts = 6;

function forgetDrafts(state: KvState): () => void {
  const superblock = state.superblock.bind(state);
  state.superblock = () => {
    const found = superblock();
    return found && { ...found, rulesVersion: rulesBeforeDrafts };
  };
  return () => Reflect.deleteProperty(state, "superblock");
}

/** The worker gives each new entry a time, also those that it should purge at once. */
function keepAllEntries(shard: Shard): void {
  const commit = shard.commit.bind(shard);
  shard.commit = (command, refusal) => {
    const ids = command.type === "changeTrash" && command.change.kind === "purge" ? command.change.ids : [];
    if (!ids.some((id) => shard.state.trash.entry(id)?.expiresMs === 0)) return commit(command, refusal);
    return commit({ type: "changeTrash", change: { kind: "expire", ids, expiresMs: wallStartMs + 3_600_000 } }, refusal);
  };
}

export const plantedServiceBugs: Readonly<Record<string, ServiceBug>> = {
  /** Snapshots do not hold the data that only they use. */
  snapshotsHoldNoData: { ...plantedSnapshotBugs["versionWithoutReferences"] },
  /** The trash lists a file whose inode is destroyed. */
  trashHoldsNoInode: { ...plantedTrashBugs["reapIgnoresTrash"] },
  /** After a change of attributes, a file counts twice. */
  quotaCountsTwice: chownKeepsCharge(),
  /** The trash takes a draft for a file of a user. */
  trashKeepsDrafts: { machine: (machine) => aroundApply(machine, (type) => type === "unlink", forgetDrafts), shard: keepAllEntries },
  /** A lock is reported, and not stored. */
  lockIsNotStored: { engine: ({ keep }) => void (keep.retention.commit = () => Promise.resolve()) },
  /** The other site does not hear which bytes of a file have changed. */
  roundLacksRanges: {
    engine: ({ diffs }) => {
      const value = { ...diffs.history, spans: () => Promise.resolve({ spans: [], next: null }) };
      Object.defineProperty(diffs, "history", { value, configurable: true });
    },
  },
  /** The journal of an encrypted drive is plain. */
  plainJournal: {
    cipher: ({ journal }) => {
      journal.encrypt = (sources, target) => {
        target.set(Buffer.concat(sources));
        return null;
      };
      journal.decrypt = () => null;
    },
  },
  /** No worker frees what deleted snapshots have held. */
  snapshotsLeaveData: { engine: (_engine, { versionSweeper }) => void (versionSweeper.round = () => Promise.resolve()) },
};
