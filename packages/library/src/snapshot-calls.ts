/**
 * The admin calls for snapshots. Like all other calls, they wait while the servers are away.
 *
 * Invariant: a call whose reply was lost takes effect once. Its repetition does not take an older
 * snapshot for its own, and does not delete a newer one of the same name.
 */
import { shownName, unless } from "@cfs/core";
import type { Snapshot } from "./api.ts";
import { hasCode } from "./node-errors.ts";

export interface SnapshotAdmin {
  snapshotList(request: { waitMs: number }): Promise<{ readonly snapshots: readonly Snapshot[] }>;
  snapshotCreate(request: { name: string; path: string }): Promise<{ readonly snapshot: Snapshot }>;
  snapshotDelete(request: { name: string }): Promise<unknown>;
}

export interface SnapshotCallsParts {
  /** Connects for one attempt. */
  readonly withAdmin: <Reply>(work: (admin: SnapshotAdmin) => Promise<Reply>) => Promise<Reply>;
  /** The session waits for the servers too. */
  readonly isAway: () => boolean;
  readonly pause: () => Promise<unknown>;
}

/** If the session works meanwhile, the cause is no outage, and may never end. */
const failuresMax = 20;

const snapshotOf = ({ name, path, timeMs }: Snapshot): Snapshot => ({ name, path, timeMs });

async function listOf(admin: SnapshotAdmin): Promise<Snapshot[]> {
  return (await admin.snapshotList({ waitMs: 0 })).snapshots.map(snapshotOf);
}

async function named(admin: SnapshotAdmin, name: string): Promise<Snapshot | undefined> {
  return (await listOf(admin)).find((snapshot) => snapshot.name === name);
}

export class SnapshotCalls {
  readonly #parts: SnapshotCallsParts;

  constructor(parts: SnapshotCallsParts) {
    this.#parts = parts;
  }

  list(): Promise<Snapshot[]> {
    return this.#insist(listOf);
  }

  create(path: string, name: string): Promise<Snapshot> {
    let mayHaveMade = false;
    return this.#insist(async (admin) => {
      const isRepeated = mayHaveMade;
      mayHaveMade ||= (await named(admin, name)) === undefined;
      try {
        return snapshotOf((await admin.snapshotCreate({ name, path })).snapshot);
      } catch (reason) {
        const found = isRepeated ? await named(admin, name) : undefined;
        if (found?.path === shownName(Buffer.from(path).toString("latin1"))) return found;
        throw reason;
      }
    });
  }

  delete(name: string): Promise<void> {
    let first: Snapshot | undefined;
    return this.#insist(async (admin) => {
      const [found, isRepeated] = [await named(admin, name), first !== undefined];
      first ??= found;
      if (found?.timeMs === first?.timeMs) await unless(isRepeated ? ["NOT_FOUND"] : [], () => admin.snapshotDelete({ name }));
    });
  }

  async #insist<Reply>(work: (admin: SnapshotAdmin) => Promise<Reply>): Promise<Reply> {
    const { withAdmin, isAway, pause } = this.#parts;
    for (let failureCount = 0; ; await pause()) {
      try {
        return await withAdmin(work);
      } catch (reason) {
        failureCount = isAway() ? 0 : failureCount + 1;
        if (failureCount === failuresMax || !hasCode(reason, "AGAIN", "TIMED_OUT", "UNREACHABLE")) throw reason;
      }
    }
  }
}
