/**
 * Redoes the changes that a suspended session has left unapplied (docs/internals/outages.md).
 *
 * Each one runs as an ordinary change again: it takes its leases, looks at the present state
 * (late-redo.ts), and gets a new number.
 * Invariant: from the suspension until the last one is redone, no other step runs and no file is
 * reaped. So the programs of this mount see their changes in order, as always.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Logger } from "@cfs/core";
import type { Durability } from "../backlog/durability.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Conflicts } from "../conflicts/conflicts.ts";
import type { References } from "../kernel/references.ts";
import type { LateChange, LateList } from "../ports/remote.ts";
import { LateRedo } from "./late-redo.ts";
import type { LateRedoParts } from "./late-redo.ts";

export interface LateChangesParts extends LateRedoParts {
  readonly attempts: Attempts;
  readonly durability: Durability;
  readonly references: References;
  readonly conflicts: Conflicts;
  readonly logger: Logger;
}

/**
 * The records of so many changes are fetched together. One by one, each would wait for a commit.
 */
const batchLength = 256;

export class LateChanges {
  readonly #parts: LateChangesParts;
  /** Lets the other steps run again. Null while they do. */
  #open: (() => void) | null = null;
  #running: Promise<void> | null = null;
  /** Empty while no change is late. */
  readonly #lockedByOthers: Set<InodeNumber> = new Set();
  suspensionCount = 0;

  constructor(parts: LateChangesParts) {
    this.#parts = parts;
  }

  get isPending(): boolean {
    return this.#open !== null;
  }

  /** The server has suspended the session. */
  suspended(hasLate: boolean): void {
    this.suspensionCount++;
    if (hasLate) this.#hold();
  }

  /** The new holder relies on what it has read, also if it has not changed the file yet. */
  lockTaken(ino: InodeNumber): void {
    if (this.isPending) this.#lockedByOthers.add(ino);
  }

  #hold(): void {
    if (this.#open !== null) return;
    const { attempts, references } = this.#parts;
    const { promise, resolve } = Promise.withResolvers<void>();
    const reap = references.holdReaps();
    attempts.gate = promise;
    this.#open = () => {
      this.#open = attempts.gate = null;
      this.#lockedByOthers.clear();
      resolve();
      reap();
    };
  }

  /** The session has ended, and its late changes with it. */
  abandon(): void {
    if (this.#running === null) this.#open?.();
  }

  redo(late: LateList): void {
    this.#hold();
    this.#running ??= Promise.resolve().then(() => this.#redoAll(late));
  }

  async #redoAll(late: LateList): Promise<void> {
    const { durability, conflicts, logger } = this.#parts;
    const redo = new LateRedo(this.#parts, this.#lockedByOthers);
    let count = 0;
    // Another suspension can add changes at any wait.
    while (late.changes.first !== undefined) {
      for (; late.changes.first !== undefined; count++) {
        if (count % batchLength === 0) await this.#lookAhead(redo, late);
        await this.#redoFirst(redo, late);
      }
      for (const { place } of [...redo.findings]) await conflicts.locate(place);
    }
    const findings = [...redo.findings];
    for (const finding of findings) conflicts.report(finding);
    conflicts.forgetPlaces();
    logger.info("the late changes of this mount are on their way", { changes: count, conflicts: findings.length });
    durability.postponeWaiters();
    this.#running = null;
    late.finish();
    this.#open?.();
  }

  async #redoFirst(redo: LateRedo, { changes }: LateList): Promise<void> {
    const { first } = changes;
    try {
      await this.#parts.commands.redo(() => changes.first?.done(redo.redo(changes.first)));
    } catch (reason) {
      // A lost session has emptied the list, and reports that by itself.
      if (first !== undefined && changes.first === first) redo.fail(first, CfsError.from(reason));
    }
  }

  async #lookAhead(redo: LateRedo, { changes }: LateList): Promise<void> {
    const batch: LateChange[] = [];
    for (const change of changes) if (batch.push(change) === batchLength) break;
    // The redo itself meets any error again.
    await Promise.allSettled(batch.map(async (change) => this.#parts.attempts.runAhead(() => redo.look(change))));
  }
}
