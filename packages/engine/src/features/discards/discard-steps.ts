/**
 * The changes of a discard, each on the node that serves the directory in which a name goes.
 *
 * Invariant: a name goes only under leases to write on its inode and on each directory between it
 * and the folder of discards, and after that way was read again. So a tree that somebody has moved
 * out, also on a mount that has not sent that yet, loses nothing more.
 */
import { CfsError, discardsInode, draftName, rootInode } from "@cfs/core";
import type { Clock, ErrorCode, InodeNumber, Name } from "@cfs/core";
import { hasOrigin, isCached, isKeptTop, live, nameBytesMax, shardOf } from "@cfs/namespace";
import type { Caller, Moment, NamedDirent, Rename } from "@cfs/namespace";
import type { ServerLeases } from "../keep/server-leases.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import type { Views } from "../../shards/views/views.ts";

export interface DiscardStepsParts {
  readonly shards: Shards;
  readonly views: Pick<Views, "inode" | "dirent">;
  readonly leases: Pick<ServerLeases, "during">;
  readonly clock: Clock;
}

export type Entry = Pick<NamedDirent, "name" | "ino" | "kind">;
/** The directories from a name in the folder downwards. Empty for the folder itself. */
export type Way = readonly Entry[];

/** What a step has done with its names. One that has changed meanwhile is in no count. */
export interface Tally {
  removedCount: number;
  openCount: number;
  /** Under retention or a legal hold, or sealed by a flag. */
  lockedCount: number;
}

interface StepCalls {
  discardMove(parent: InodeNumber, top: Entry): Promise<boolean>;
  discardNames(way: Way, entries: readonly Entry[]): Promise<Tally | null>;
  discardLift(way: Way, entry: Entry): Promise<boolean>;
}

const root: Caller = { uid: 0, gid: 0, groups: null };
const renameNoReplace = 1;

const endOf = (way: Way): InodeNumber => way.at(-1)?.ino ?? discardsInode;

/** The number makes it unique, and the old name tells people what it was. */
export function discardedName({ ino, name }: Entry): Name {
  return `${ino}-${name}`.slice(0, nameBytesMax) as Name;
}

/** Where a name in the folder lies, as bytes. */
export async function placeOf(views: Pick<Views, "inode">, name: Name): Promise<string> {
  return `/${(await views.inode(live, discardsInode))?.home?.name ?? draftName("discard", "0")}/${name}`;
}

export class DiscardSteps {
  readonly #parts: DiscardStepsParts;
  readonly #callsOf: CallsOf<StepCalls>;

  constructor(parts: DiscardStepsParts) {
    this.#parts = parts;
    this.#callsOf = parts.shards.offer<StepCalls>(
      {
        discardMove: (parent, top) => this.#move(parent, top),
        discardNames: (way, entries) => this.#remove(way, entries),
        discardLift: (way, entry) => this.#lift(way, entry),
      },
      ["discardMove", "discardNames", "discardLift"],
    );
  }

  /** On the coordinator. Users can have taken any name before. */
  async makeFolder(): Promise<void> {
    const { shards, views, leases } = this.#parts;
    if ((await views.inode(live, discardsInode)) !== null) return;
    await leases.during([rootInode, discardsInode], async () => {
      let number = 0;
      while (shards.first.state.dirent(rootInode, draftName("discard", `${number}`)) !== null) number++;
      const node = { ino: discardsInode, kind: "directory", mode: 0o700, umask: 0, rdev: 0, target: null } as const;
      const command = { type: "makeNode", parent: rootInode, name: draftName("discard", `${number}`), ...node, ...this.#change } as const;
      await shards.commit(0, command, "the folder for discarded directories was not made in /");
    });
  }

  /** Into the folder. False if the name does not lead to this directory any more. */
  move(parent: InodeNumber, top: Entry): Promise<boolean> {
    return this.#callsOf.ofInode(parent).discardMove(parent, top);
  }

  /** Files, or empty directories. Null if the way is not there any more. */
  remove(way: Way, entries: readonly Entry[]): Promise<Tally | null> {
    return this.#callsOf.ofInode(endOf(way)).discardNames(way, entries);
  }

  /** Moves a directory as far up in its tree as it can go. False if it stays. */
  lift(way: Way, entry: Entry): Promise<boolean> {
    return this.#callsOf.ofInode(endOf(way)).discardLift(way, entry);
  }

  get #change(): { readonly caller: Caller; readonly time: Moment } {
    return { caller: root, time: this.#parts.clock.wallTime() };
  }

  #has(parent: InodeNumber, { name, ino }: Entry): Promise<boolean> {
    return this.#parts.views.dirent(live, parent, name).then((dirent) => dirent?.ino === ino);
  }

  #rename(parent: InodeNumber, entry: Entry, newParent: InodeNumber): Promise<void> {
    const { shards } = this.#parts;
    const names = { parent, name: entry.name, newParent, newName: discardedName(entry) };
    const command: Rename = { type: "rename", ...names, flags: renameNoReplace, whiteout: 0, ...this.#change };
    return shards.commit(shardOf(parent, shards.count), command, "the directory stays in its place");
  }

  #move(parent: InodeNumber, top: Entry): Promise<boolean> {
    return this.#parts.leases.during([parent, top.ino, discardsInode], async () => {
      if (!(await this.#has(parent, top))) return false;
      await this.#rename(parent, top, discardsInode);
      // The other shards of a transaction carry out their part after its answer.
      const { shards } = this.#parts;
      for (const ino of [top.ino, discardsInode])
        await shards.access(shardOf(ino, shards.count)).read({ kind: "inode", ino, withInline: false });
      return true;
    });
  }

  /** `work` gets those of the entries that are still there. */
  #along<Result>(
    way: Way,
    entries: readonly Entry[],
    work: (present: readonly Entry[], open: ReadonlySet<InodeNumber>, shards: Shards) => Promise<Result>,
  ): Promise<Result | null> {
    const { leases } = this.#parts;
    const parent = endOf(way);
    return leases.during([parent, ...[...way, ...entries].map(({ ino }) => ino)], async (open, shards) => {
      const links = await Promise.all(way.map((entry, level) => this.#has(way[level - 1]?.ino ?? discardsInode, entry)));
      if (links.includes(false)) return null;
      const { state } = shards.ofInode(parent);
      const present = entries.filter(({ name, ino }) => state.dirent(parent, name)?.ino === ino);
      return work(present, open, shards);
    });
  }

  #remove(way: Way, entries: readonly Entry[]): Promise<Tally | null> {
    const { views } = this.#parts;
    const parent = endOf(way);
    return this.#along(way, entries, async (present, open, shards) => {
      const tally = { removedCount: 0, openCount: 0, lockedCount: 0 };
      const due: Entry[] = [];
      for (const [ino, names] of Map.groupBy(present, (entry) => entry.ino)) {
        // A server that takes the last name destroys the file. Any other name can go.
        const isInUse = open.has(ino) && names[0]?.kind !== "directory" && ((await views.inode(live, ino))?.nlink ?? 0) <= names.length;
        if (isInUse) tally.openCount += names.length;
        else due.push(...names);
      }
      // Transactions in one directory would only hinder each other.
      const isHere = ({ ino }: Entry): boolean => shardOf(ino, shards.count) === shardOf(parent, shards.count);
      // No unlink may be under way when the leases go.
      for (const end of await Promise.allSettled(due.filter(isHere).map((entry) => this.#unlink(shards, parent, entry, tally))))
        if (end.status === "rejected") throw end.reason;
      for (const entry of due) if (!isHere(entry)) await this.#unlink(shards, parent, entry, tally);
      return tally;
    });
  }

  async #unlink(shards: Shards, parent: InodeNumber, { name, kind }: Entry, tally: Tally): Promise<void> {
    const command = { type: "unlink", parent, name, directory: kind === "directory", ...this.#change } as const;
    const refusal = await refusalOf(shards.commit(shardOf(parent, shards.count), command, "a discarded file stays"));
    if (refusal === null) tally.removedCount++;
    else if (refusal === "NOT_PERMITTED") tally.lockedCount++;
  }

  async #lift(way: Way, entry: Entry): Promise<boolean> {
    const { views } = this.#parts;
    const isLifted = await this.#along(way, [entry], async (present) => {
      const inode = present.length === 0 ? null : await views.inode(live, entry.ino);
      if (inode === null || isKeptTop(inode)) return false;
      // Nothing leaves a cache or an origin.
      for (const { ino } of way.slice(0, -1)) {
        const above = await views.inode(live, ino);
        if (above !== null && isCached(above) === isCached(inode) && hasOrigin(above) === hasOrigin(inode))
          return (await refusalOf(this.#rename(endOf(way), entry, ino))) === null;
      }
      return false;
    });
    return isLifted === true;
  }
}

/** What the rules answer for one name, while all others can still go. */
function refusalOf(change: Promise<void>): Promise<ErrorCode | null> {
  return change.then(
    () => null,
    (reason: unknown) => {
      const { code } = CfsError.from(reason);
      if (["NOT_PERMITTED", "NOT_EMPTY", "BUSY", "EXISTS"].includes(code)) return code;
      throw reason;
    },
  );
}
