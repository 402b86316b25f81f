/**
 * Decides which directories mounts share (docs/internals/name-leases.md). Pure.
 *
 * In a shared directory each new name costs a round trip, and a mount that is alone pays none. So a
 * directory is shared only while mounts would pass it back and forth. Only speed depends on this.
 */
import { RecentMap } from "@cfs/core";
import type { ClientId, LeaseKey } from "@cfs/core";

/** A directory is shared when so many requests in a row, by changing mounts, have had to wait. */
const meetingsMin = 3;
/** Requests are not in a row after such a pause. */
const pauseMs = 500;
/** Without a change for so long, mounts get leases to read again, and may cache everything. */
const quietMs = 2_000;
/** Readers share only after so many changes. Else one mkdir slows all paths through its parent. */
const changesMin = 2;
/** The sharing also ends after so many names in a row for which a mount was alone. */
const needlessNamesMax = 64;
/** A name counts as so many of them if the last change was so old. */
const readOnlyWeight = 8;
const readOnlyMs = 250;
const directoriesMax = 16_384;

interface Asker {
  readonly isWriter: boolean;
  readonly isAlone: boolean;
}

interface Traffic {
  asker: ClientId | null;
  meetingCount: number;
  changeCount: number;
  metMs: number;
  changedMs: number;
  needlessCount: number;
}

export class SharedDirectories {
  readonly #traffic: RecentMap<LeaseKey, Traffic> = new RecentMap(directoriesMax);

  /**
   * A request for the directory has met another mount. True: it gets a shared lease. `isWritten`:
   * that mount has a write lease, under which it asks for no change.
   */
  meet(session: ClientId, directory: LeaseKey, isChange: boolean, nowMs: number, isWritten = false): boolean {
    const traffic = this.#of(directory);
    const isOver = traffic.meetingCount < meetingsMin ? nowMs - traffic.metMs > pauseMs : nowMs - traffic.changedMs > quietMs;
    if (isOver) traffic.meetingCount = 0;
    if (nowMs - traffic.changedMs > quietMs) traffic.changeCount = 0;
    if (isOver || traffic.asker !== session) traffic.meetingCount++;
    if (isChange) [traffic.changedMs, traffic.changeCount] = [nowMs, traffic.changeCount + 1];
    else if (isWritten && traffic.changeCount === 0 && traffic.meetingCount >= meetingsMin)
      [traffic.changedMs, traffic.changeCount] = [nowMs, 1];
    traffic.asker = session;
    traffic.metMs = nowMs;
    return traffic.meetingCount >= meetingsMin && (isChange || traffic.changeCount >= changesMin);
  }

  /** A mount asks for a name of a shared directory. False: it should give the directory back. */
  goesOn(directory: LeaseKey, { isWriter, isAlone }: Asker, nowMs: number): boolean {
    const traffic = this.#of(directory);
    // A new leader of the shard has not seen the meetings.
    if (isWriter) [traffic.changedMs, traffic.meetingCount, traffic.changeCount] = [nowMs, meetingsMin, changesMin];
    if (nowMs - traffic.changedMs > readOnlyMs) traffic.needlessCount += readOnlyWeight;
    else traffic.needlessCount = isAlone ? traffic.needlessCount + 1 : 0;
    if (traffic.needlessCount < needlessNamesMax) return true;
    [traffic.needlessCount, traffic.meetingCount, traffic.changedMs] = [0, 0, -Infinity];
    return false;
  }

  /** Several mounts were changing the directory when the last name was asked for. */
  isBusy(directory: LeaseKey): boolean {
    return this.#traffic.get(directory)?.needlessCount === 0;
  }

  #of(directory: LeaseKey): Traffic {
    const traffic = this.#traffic.get(directory) ?? {
      asker: null,
      meetingCount: 0,
      changeCount: 0,
      metMs: -Infinity,
      changedMs: -Infinity,
      needlessCount: 0,
    };
    this.#traffic.set(directory, traffic);
    return traffic;
  }
}
