/**
 * Keeps as many copies of the state as there should be, each on a drive of its own, as long as
 * there are drives for them.
 *
 * A copy that failed is made anew, there or elsewhere. A drive on which that happened too often
 * gets none until it comes back into service; one whose old copy has not closed yet, as where the
 * drive hangs, gets none until it has. A full drive keeps its old copy until it has space.
 */
import { Serial, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { lacksSpace } from "@cfs/storage";
import type { Drive, MirroredKv } from "@cfs/storage";
import { stateCopies } from "./state-directories.ts";

export interface StateCopiesParts {
  readonly store: Pick<MirroredKv, "directories" | "resynced" | "addMember" | "released" | "hasSpaceFor">;
  readonly clock: Clock;
  /** Drives that may hold one. */
  readonly drives: () => readonly Drive[];
}

const failuresMax = 3;

/** A drive that hangs must not hold up the copies on the others. */
const measureWaitMs = 1_000;

export class StateCopies {
  readonly #parts: StateCopiesParts;
  /** By directory of the state. */
  readonly #failures = new Map<string, number>();
  readonly #refills: Serial = new Serial();
  #isClosed = false;
  #isWaitingForSpace = false;

  constructor(parts: StateCopiesParts) {
    this.#parts = parts;
  }

  /** The copy could not go on. Its drive may be healthy: the watch finds out. */
  async failed(directory: string): Promise<void> {
    const drive = this.#parts.drives().find(({ statePath }) => statePath === directory);
    if (drive === undefined || (await this.#hasSpace(drive))) this.#failures.set(directory, (this.#failures.get(directory) ?? 0) + 1);
    await this.refill();
    const released = this.#parts.store.released(directory);
    if (released === null) return;
    await released;
    await this.refill();
  }

  /**
   * The drive with this directory is new or came back: what went wrong there before does not count.
   */
  async welcome(directory: string): Promise<void> {
    this.#failures.delete(directory);
    await this.#parts.store.released(directory);
    await this.refill();
  }

  /** A drive could be written, so one that was full may take its copy now. */
  async retry(): Promise<void> {
    if (!this.#isWaitingForSpace) return;
    this.#isWaitingForSpace = false;
    await this.refill();
  }

  refill(): Promise<void> {
    return this.#refills.run(() => this.#refillOnce());
  }

  async #refillOnce(): Promise<void> {
    const { store, drives } = this.#parts;
    await store.resynced();
    const full = new Set<string>();
    while (!this.#isClosed && store.directories.length < stateCopies) {
      const drive = drives().find(
        ({ statePath }) =>
          !full.has(statePath) &&
          !store.directories.includes(statePath) &&
          store.released(statePath) === null &&
          (this.#failures.get(statePath) ?? 0) < failuresMax,
      );
      if (drive === undefined) return;
      if (!(await this.#hasSpace(drive))) {
        full.add(drive.statePath);
        this.#isWaitingForSpace = true;
        continue;
      }
      if (this.#isClosed || !drives().includes(drive)) continue;
      const before = store.directories.length;
      await store.addMember(drive.statePath);
      if (store.directories.length <= before) return;
    }
  }

  /** The state may use the reserve. Other errors of the drive show when the copy is made. */
  async #hasSpace(drive: Drive): Promise<boolean> {
    let hasSpace = true;
    const measuring = drive.capacity().then(
      async ({ freeBytes, reserveBytes }) =>
        void (hasSpace = freeBytes >= reserveBytes / 2 && (await this.#parts.store.hasSpaceFor(drive.statePath))),
      (reason: unknown) => void (hasSpace = !lacksSpace(reason)),
    );
    await waitAtMost(this.#parts.clock, measureWaitMs, measuring);
    return hasSpace;
  }

  /** Nothing more is begun. */
  close(): void {
    this.#isClosed = true;
  }
}
