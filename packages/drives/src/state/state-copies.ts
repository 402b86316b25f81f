/**
 * Keeps as many copies of the state as there should be, each on a drive of its own, as long as
 * there are drives for them.
 *
 * A copy that failed is made anew, there or elsewhere. A drive on which that happened too often
 * gets none until it comes back into service; one whose old copy has not closed yet, as where the
 * drive hangs, gets none until it has. A full drive keeps its old copy until it has space.
 */
import { rename, rm } from "node:fs/promises";
import { assert, CfsError, Serial, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { lacksSpace } from "@cfs/storage";
import type { Drive, MirroredKv } from "@cfs/storage";

export interface StateCopiesParts {
  readonly store: Pick<
    MirroredKv,
    "directories" | "resynced" | "addMember" | "released" | "hasSpaceFor" | "canSpare" | "dropMember" | "hasSnapshots"
  >;
  readonly clock: Clock;
  /** Drives that may hold one. */
  readonly drives: () => readonly Drive[];
  readonly copyCount: () => number;
}

const failuresMax = 3;

/** A drive that hangs must not hold up the copies on the others. */
const measureWaitMs = 1_000;

export class StateCopies {
  readonly #parts: StateCopiesParts;
  /** By directory of the state. */
  readonly #failures = new Map<string, number>();
  readonly #deletions = new Map<string, Promise<void>>();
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

  hasFailedOften({ statePath }: Drive): boolean {
    return (this.#failures.get(statePath) ?? 0) >= failuresMax;
  }

  /** `homes` get a copy also when there are enough. */
  refill(homes: readonly Drive[] = []): Promise<void> {
    return this.#refills.run(() => this.#refillOnce(homes));
  }

  /** Deletes all other copies. False while one of them is needed. */
  keepOnly(homes: readonly Drive[]): Promise<boolean> {
    assert(homes.length > 0, "a copy of the state stays");
    const { store, drives, clock } = this.#parts;
    const areWhole = (): boolean => !this.#isClosed && homes.every(({ statePath }) => store.directories.includes(statePath));
    return this.#refills.run(async () => {
      await store.resynced();
      for (const { statePath } of drives().filter((drive) => !homes.includes(drive))) {
        if (!areWhole()) return false;
        if (store.directories.includes(statePath)) {
          // A snapshot may be older than the copies of the homes.
          if (store.hasSnapshots(statePath) || !(await store.canSpare(statePath)) || !areWhole()) return false;
          store.dropMember(statePath, new CfsError("NO_DEVICE", "the state has moved to other drives"));
        }
        if (!this.#deletions.has(statePath)) this.#deletions.set(statePath, this.#delete(statePath));
      }
      await waitAtMost(clock, measureWaitMs, Promise.all(this.#deletions.values()));
      return areWhole();
    });
  }

  /** No start may open a part of a copy. One that stays after an error is only out of date. */
  async #delete(directory: string): Promise<void> {
    const remove = (): Promise<void> => rm(`${directory}-old`, { recursive: true, force: true });
    await this.#parts.store.released(directory);
    await Promise.allSettled([remove().then(() => rename(directory, `${directory}-old`).then(remove))]);
    this.#deletions.delete(directory);
  }

  async #refillOnce(homes: readonly Drive[]): Promise<void> {
    const { store, drives, copyCount } = this.#parts;
    await store.resynced();
    const full = new Set<string>();
    while (!this.#isClosed) {
      const wanted = [...homes.filter((home) => drives().includes(home)), ...(store.directories.length < copyCount() ? drives() : [])];
      const drive = wanted.find(
        ({ statePath }) =>
          !full.has(statePath) &&
          !this.#deletions.has(statePath) &&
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
