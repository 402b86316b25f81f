/**
 * Which groups have something on its way to the drives, and what may follow it before it is
 * durable.
 */
import type { GroupId, GroupUpdate } from "../group-log.ts";

interface UnderWay {
  appendCount: number;
  /** The last entry of the log when all of it is durable. */
  lastIndex: number;
  /** Nothing else may follow: the group goes, or its log begins anew. */
  isAlone: boolean;
}

export class GroupsUnderWay {
  readonly #groups: Map<GroupId, UnderWay> = new Map();

  has(group: GroupId): boolean {
    return this.#groups.has(group);
  }

  /** Only what continues the log: a crash may leave any part of what is on its way. */
  mayFollow(update: GroupUpdate): boolean {
    const underWay = this.#groups.get(update.group);
    if (underWay === undefined) return true;
    if (underWay.isAlone || isAlone(update)) return false;
    const [first] = update.entries;
    return first === undefined || first.index === underWay.lastIndex + 1;
  }

  /** `heldIndex`: the last entry that is durable. */
  add(update: GroupUpdate, heldIndex: number): void {
    const underWay = this.#groups.get(update.group) ?? { appendCount: 0, lastIndex: heldIndex, isAlone: false };
    underWay.appendCount++;
    underWay.lastIndex = update.entries.at(-1)?.index ?? underWay.lastIndex;
    underWay.isAlone ||= isAlone(update);
    this.#groups.set(update.group, underWay);
  }

  /** One append of the group is durable. */
  done(group: GroupId): void {
    const underWay = this.#groups.get(group);
    if (underWay !== undefined && --underWay.appendCount === 0) this.#groups.delete(group);
  }
}

function isAlone({ isRemoved, snapshot }: GroupUpdate): boolean {
  return isRemoved || snapshot?.how === "installed";
}
