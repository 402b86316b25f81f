/**
 * A server lets mounts share a directory while they would pass it back and forth to change it. In a
 * shared directory each name costs a round trip, and a mount that has the whole directory pays
 * none.
 *
 * A mount gives a lease back behind its backlog. So where mounts have met before, even a rare
 * change shares the directory, and the others join until that change is durable.
 */
import type { ClientId, LeaseKey } from "@cfs/core";
import { pauseMs, Runs } from "./runs.ts";
import { guesses } from "./switch.ts";

/** So many requests must have waited without a pause between the changes. */
const meetingsMin = 3;
/** These meetings count until nobody has changed the directory for so long. */
const rememberedMs = 60_000;
/**
 * The sharing ends after so many names in a row that were only read, or of a mount that is alone.
 */
const needlessNamesMax = 64;

interface Run {
  asker: ClientId | null;
  meetingCount: number;
  changedMs: number;
  /** Readers only join. Else one mkdir slows all paths through its parent. */
  isShared: boolean;
  needlessCount: number;
}

export interface Meeting {
  readonly session: ClientId;
  readonly isChange: boolean;
  /** Another mount has a lease to write, under which it asks for no change. */
  readonly isWritten: boolean;
  /** A mount has a name to write, so its change may not be durable yet. */
  readonly isPending: boolean;
}

export class SharedDirectories {
  readonly #runs: Runs<Run> = new Runs<Run>(
    () => ({ asker: null, meetingCount: 0, changedMs: -Infinity, isShared: false, needlessCount: 0 }),
    rememberedMs,
  );

  /** A request for the directory has met another mount. True: it gets a shared lease. */
  meet(directory: LeaseKey, { session, isChange, isWritten, isPending }: Meeting, nowMs: number): boolean {
    const isChanging = isChange || isWritten;
    const run = isChanging ? this.#runs.note(directory, nowMs) : this.#runs.current(directory, nowMs);
    if (run === undefined || !guesses.areOn) return false;
    if (!isPending && nowMs - run.changedMs > pauseMs) {
      if (!isChanging) return false;
      run.isShared = false;
      if (run.meetingCount < meetingsMin) [run.asker, run.meetingCount] = [null, 0];
    }
    if (isChanging) run.changedMs = nowMs;
    if (run.asker !== session) run.meetingCount++;
    run.asker = session;
    run.isShared ||= isChange && run.meetingCount >= meetingsMin;
    return run.isShared;
  }

  /** A mount asks for a name of a shared directory. False: it should give the directory back. */
  goesOn(directory: LeaseKey, { isWriter, isAlone }: { readonly isWriter: boolean; readonly isAlone: boolean }, nowMs: number): boolean {
    const run = isWriter ? this.#runs.note(directory, nowMs) : this.#runs.current(directory, nowMs);
    if (run === undefined) return false;
    // A new leader of the shard has not seen the meetings.
    if (isWriter) [run.meetingCount, run.isShared, run.changedMs] = [meetingsMin, true, nowMs];
    run.needlessCount = isWriter && !isAlone ? 0 : run.needlessCount + 1;
    if (run.needlessCount >= needlessNamesMax) this.#runs.end(directory);
    return run.needlessCount < needlessNamesMax;
  }
}
