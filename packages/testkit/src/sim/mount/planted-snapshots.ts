/** Bugs to plant in snapshots and the trash: proof that the simulator notices them. */
import { parseRegionKey, setRegionVersion } from "@cfs/namespace";
import type { KvState } from "@cfs/namespace";
import { decodeEntries } from "@cfs/replication";
import type { NamespaceMachine } from "@cfs/replication";
import type { MountRules } from "./mount-rules.ts";

export const plantedSnapshotBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** The extents of a version do not count in their segments and runs. */
  versionWithoutReferences: { machine: (machine) => aroundApply(machine, () => true, countNoVersions) },
  /** `publish` moves the live extents, and not those of versions. */
  swapOnlyLive: { machine: (machine) => aroundApply(machine, (type) => type === "publish", hideVersions) },
  /** Each node logs the cut when it hears of it, and holds nothing back before. */
  cutWithoutBarrier: { shards: ({ barrier }) => void (barrier.behind = (propose) => propose()) },
  /** A cut gets its name before all nodes have logged it, so also if it becomes void. */
  voidCutCounts: {
    shards: ({ team, barrier }) => {
      const answer = team.answer.bind(team);
      team.answer = async (name, args) => {
        if (name !== "keepCut" || team.isCoordinator) return answer(name, args);
        answer(name, args).catch(() => barrier.open());
        return undefined;
      };
    },
  },
  /** The trimmer takes the home of a file for its only name. */
  trimHardLink: { shard: ({ state }) => hideLinks(state) },
  /** The mounts go on before the cut is made. */
  mountsHoldNothing: {
    engine: ({ sessions }) => {
      const whileFlushed = sessions.whileFlushed.bind(sessions);
      sessions.whileFlushed = async (cut, signal) => {
        const unflushed = await whileFlushed(() => Promise.resolve(), signal);
        await cut();
        return unflushed;
      };
    },
  },
  /** Nobody asks the mounts for what they have. */
  cutWithoutFlush: { engine: ({ sessions }) => void (sessions.whileFlushed = (cut) => cut().then(() => [])) },
};

export const plantedTrashBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** `purge` trusts the list of its sender, although a restore has come in between. */
  purgeAfterRestore: { machine: (machine) => aroundApply(machine, (type) => type === "changeTrash", hideRestores) },
  /** `reap` destroys an inode that the trash holds. */
  reapIgnoresTrash: { shard: ({ state }) => void (state.trash.countHeld = () => false) },
};

function hideRestores(state: KvState): () => void {
  const { trash } = state;
  const entry = trash.entry.bind(trash);
  trash.entry = (id) => {
    const [found, inode] = [entry(id), state.inode(id.ino)];
    if (found === null && inode !== null && trash.hold(id.ino) === null) state.removeInode(inode);
    return found;
  };
  return () => Reflect.deleteProperty(trash, "entry");
}

/** `spoil` changes the state for a batch that has only such commands, and returns the undo. */
export function aroundApply(machine: NamespaceMachine, isSpoiled: (type: string) => boolean, spoil: (state: KvState) => () => void): void {
  const apply = machine.apply.bind(machine);
  machine.apply = (commands, index) => {
    const entries = commands.flatMap(({ command }) => decodeEntries(command));
    const undo = entries.every(({ command }) => isSpoiled(command.type)) ? spoil(machine.state) : null;
    try {
      return apply(commands, index);
    } finally {
      undo?.();
    }
  };
}

function hideVersions({ versions }: KvState): () => void {
  Object.defineProperty(versions, "isEmpty", { value: true, configurable: true });
  return () => Reflect.deleteProperty(versions, "isEmpty");
}

/** The version is saved before the state machine looks, which then counts nothing for it. */
function countNoVersions(state: KvState): () => void {
  const { versions } = state;
  const isUnsaved = versions.isUnsaved.bind(versions);
  versions.isUnsaved = (key) => {
    if (!key.startsWith("E") || !isUnsaved(key)) return isUnsaved(key);
    const { ino, index } = parseRegionKey(key);
    setRegionVersion(versions, { cut: versions.newest, key }, state.region(ino, index) ?? { extents: [] });
    return false;
  };
  return () => Reflect.deleteProperty(versions, "isUnsaved");
}

function hideLinks(state: KvState): void {
  const at = state.at.bind(state);
  state.at = (cut) => {
    const view = at(cut);
    if (view === state) return view;
    const inode = view.inode.bind(view);
    view.inode = (ino) => {
      const found = inode(ino);
      return found?.kind === "file" ? { ...found, nlink: Math.min(found.nlink, 1) } : found;
    };
    return view;
  };
}
