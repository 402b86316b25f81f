/**
 * Looks at every drive in service again and again: is its identity still there, and can it be
 * written and read.
 *
 * Open files go on working when a directory is removed or a drive is swapped under it, so errors
 * alone do not tell. A drive that does not answer for `timeoutMs` while others do counts as failed
 * as well: a hanging drive is worse than none.
 *
 * Where none answers, the machine is the suspect, or its path to the drives. Then the drives' clock
 * is stopped, by which log and state judge their copies too: no deadline passes, everybody waits,
 * and goes on when the first drive answers. To tell silence from having nothing to say, all drives
 * are written to as soon as somebody's write is stuck.
 */
import { CfsError, Periodic, starvationOf } from "@cfs/core";
import type { Clock, Logger, SteadyClock } from "@cfs/core";
import { lacksSpace, probeDrive, readIdentity } from "@cfs/storage";
import type { Drive, DriveParts } from "@cfs/storage";

/** Between two glances at what is under way. */
const tickMs = 500;
/** Every so many ticks each drive is looked at. */
const lookTicks = 4;
/** Every so many looks a block is written and read back as well. */
const probeLooks = 5;
/** A look that takes longer makes a drive a silent one. */
const silentMs = 1_000;
/** That long one drive may be silent while others answer. */
const timeoutMs = 8_000;

export interface DriveWatchParts extends Pick<DriveParts, "io" | "random"> {
  readonly clock: Clock;
  /** By which drives are judged: this watch stops it and lets it go on. */
  readonly driveClock: Pick<SteadyClock, "after" | "stop" | "go" | "isStopped">;
  readonly drives: () => readonly Drive[];
  /**
   * A name for what log and state wait for at the moment; null for nothing. The same one for a
   * while means that it is stuck.
   */
  readonly write: () => string | null;
  /** Hears what is wrong with a drive; called once a look as long as it is in service. */
  readonly onFailed: (drive: Drive, reason: CfsError) => void;
  /** Is notified of the time that a test block took. */
  readonly onProbed?: (drive: Drive, tookMs: number) => void;
  readonly logger: Logger;
}

interface Look {
  readonly beganMs: number;
  readonly done: Promise<void>;
}

/** Shorter silence of all drives is load, and told to nobody. */
const toldMs = 3_000;

export class DriveWatch {
  readonly #parts: DriveWatchParts;
  /** What is under way, at most one for each drive. */
  readonly #looks = new Map<Drive, Look>();
  readonly #rounds: Periodic;
  #ticks = 0;
  #write: string | null = null;
  #silentSinceMs = 0;
  #isTold = false;
  #isClosed = false;

  constructor(parts: DriveWatchParts) {
    this.#parts = parts;
    this.#rounds = new Periodic(parts, { intervalMs: tickMs, failure: "looking at the drives failed" }, () => this.#tick());
  }

  start(): void {
    this.#rounds.start();
  }

  /** For how long no drive has answered; null while one does. */
  get silentMs(): number | null {
    if (!this.#parts.driveClock.isStopped) return null;
    const forMs = this.#parts.clock.monotonicMs() - this.#silentSinceMs;
    return forMs < toldMs * starvationOf(this.#parts.clock) ? null : forMs;
  }

  #tick(): void {
    const write = this.#parts.write();
    const isStuck = write !== null && write === this.#write;
    this.#write = write;
    const isDue = this.#ticks % lookTicks === 0;
    const mustProbe = isStuck || this.#ticks % (lookTicks * probeLooks) === 0;
    this.#ticks++;
    if (isDue || isStuck) for (const drive of this.#parts.drives()) this.#lookAt(drive, mustProbe);
    this.#judge();
  }

  #lookAt(drive: Drive, mustProbe: boolean): void {
    if (this.#looks.has(drive)) return;
    const { clock, driveClock } = this.#parts;
    const cancel = driveClock.after(timeoutMs, () =>
      this.#failed(drive, new CfsError("TIMED_OUT", `${drive.path} has not answered for ${timeoutMs} ms while other drives did`)),
    );
    const done = this.#examine(drive, mustProbe)
      .then(
        () => this.#answered(),
        (reason: unknown) => this.#failed(drive, CfsError.from(reason)),
      )
      .finally(() => {
        cancel();
        this.#looks.delete(drive);
      });
    this.#looks.set(drive, { beganMs: clock.monotonicMs(), done });
  }

  async #examine(drive: Drive, mustProbe: boolean): Promise<void> {
    const identity = await readIdentity(this.#parts.io, drive.path).catch((reason: unknown) => {
      const error = CfsError.from(reason);
      if (error.code !== "NOT_FOUND") throw error;
      throw new CfsError("NOT_FOUND", `${drive.path} is empty, or its disk is not mounted`, { cause: error });
    });
    if (identity.driveId !== drive.driveId) {
      throw new CfsError("NO_DEVICE", `${drive.path} is now drive ${identity.driveId}, not ${drive.driveId}`);
    }
    if (!mustProbe) return;
    // First, because a full folder ends the look.
    await drive.device?.probe();
    const { writeMs, readMs } = await probeDrive(this.#parts, drive.path);
    this.#parts.onProbed?.(drive, writeMs + readMs);
  }

  #failed(drive: Drive, error: CfsError): void {
    // A full drive is no failed drive: it takes no new data, which its capacity says. One that is
    // out of service is known already.
    if (lacksSpace(error) || this.#isClosed || !this.#parts.drives().includes(drive)) return;
    this.#parts.onFailed(drive, error);
  }

  /** Stops the drives' clock when all of them are silent. */
  #judge(): void {
    const { clock, driveClock, drives, logger } = this.#parts;
    const nowMs = clock.monotonicMs();
    const begins = drives().map((drive) => this.#looks.get(drive)?.beganMs ?? nowMs);
    const isSilent = begins.length > 0 && begins.every((beganMs) => nowMs - beganMs >= silentMs);
    if (!isSilent) return this.#answered();
    if (!driveClock.isStopped) {
      driveClock.stop();
      this.#silentSinceMs = Math.max(...begins);
    }
    const forMs = this.silentMs;
    if (forMs === null || this.#isTold) return;
    this.#isTold = true;
    logger.warn("no drive answers: everything waits for them, and none counts as failed", {
      drives: begins.length,
      forMs: Math.round(forMs),
    });
  }

  #answered(): void {
    const { clock, driveClock, logger } = this.#parts;
    if (!driveClock.isStopped) return;
    driveClock.go();
    if (this.#isTold) logger.info("the drives answer again", { afterMs: Math.round(clock.monotonicMs() - this.#silentSinceMs) });
    this.#isTold = false;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#rounds.close();
    await Promise.all([...this.#looks.values()].map(({ done }) => done));
  }
}
