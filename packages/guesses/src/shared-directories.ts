/**
 * A server lets mounts share a directory while they would pass it back and forth to change it. In a
 * shared directory each name costs a round trip, and a mount that has the whole directory pays
 * none.
 */
import type { ClientId, LeaseKey } from "@cfs/core";
import { Runs } from "./runs.ts";
import { guesses } from "./switch.ts";

/** So many requests of changing mounts must have waited in a run of changes. */
const meetingsMin = 3;
/** Readers share only after so many changes. Else one mkdir slows all paths through its parent. */
const changesMin = 2;
/**
 * The sharing ends after so many names in a row that were only read, or of a mount that is alone.
 */
const needlessNamesMax = 64;

interface Run {
  asker: ClientId | null;
  meetingCount: number;
  changeCount: number;
  needlessCount: number;
}

export interface Meeting {
  readonly session: ClientId;
  readonly isChange: boolean;
  /** Another mount has a lease to write, under which it asks for no change. */
  readonly isWritten: boolean;
}

export class SharedDirectories {
  readonly #runs: Runs<Run> = new Runs<Run>(() => ({ asker: null, meetingCount: 0, changeCount: 0, needlessCount: 0 }));

  /** A request for the directory has met another mount. True: it gets a shared lease. */
  meet(directory: LeaseKey, { session, isChange, isWritten }: Meeting, nowMs: number): boolean {
    const run = isChange || isWritten ? this.#runs.note(directory, nowMs) : this.#runs.current(directory, nowMs);
    if (run === undefined || !guesses.areOn) return false;
    if (run.asker !== session) run.meetingCount++;
    if (isChange || run.changeCount === 0) run.changeCount++;
    run.asker = session;
    return run.meetingCount >= meetingsMin && (isChange || run.changeCount >= changesMin);
  }

  /** A mount asks for a name of a shared directory. False: it should give the directory back. */
  goesOn(directory: LeaseKey, { isWriter, isAlone }: { readonly isWriter: boolean; readonly isAlone: boolean }, nowMs: number): boolean {
    const run = isWriter ? this.#runs.note(directory, nowMs) : this.#runs.current(directory, nowMs);
    if (run === undefined) return false;
    // A new leader of the shard has not seen the meetings.
    if (isWriter) [run.meetingCount, run.changeCount] = [meetingsMin, changesMin];
    run.needlessCount = isWriter && !isAlone ? 0 : run.needlessCount + 1;
    if (run.needlessCount >= needlessNamesMax) this.#runs.end(directory);
    return run.needlessCount < needlessNamesMax;
  }
}
