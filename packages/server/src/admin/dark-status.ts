/** What people see and may do while some shards lack a majority (docs/internals/dark-shards.md). */
import { adminCallNames, adminCalls } from "@cfs/api";
import type { Reason } from "@cfs/api";
import type { ReplicaOverview, ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { findDarkPaths } from "@cfs/engine";
import type { DarkPaths, Ports, Team } from "@cfs/engine";
import type { DarkDetails } from "./details.ts";
import { obstacleReason } from "./obstacle-health.ts";
import { reason } from "./reasons.ts";

export interface DarkStatusParts {
  readonly engine: Ports<"shards" | "views">;
  readonly keeper: Pick<ReplicaOverview, "dark">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Programs may rename the directories above a path. */
const freshMs = 60_000;
const namedMax = 8;

export class DarkStatus {
  readonly #parts: DarkStatusParts;
  #found: DarkPaths | null = null;
  #search: Promise<void> = Promise.resolve();
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(parts: DarkStatusParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when the paths are fresh. It never rejects, and the end of the epoch ends a search.
   */
  search(): Promise<void> {
    const { engine, clock, logger } = this.#parts;
    if (engine.shards.team.isWhole || clock.monotonicMs() < this.#dueMs) return this.#search;
    const found: DarkPaths = { paths: [], isComplete: false };
    this.#found ??= found;
    this.#dueMs = Infinity;
    return (this.#search = findDarkPaths(engine, found)
      .then(() => void (this.#found = found))
      .catch((failure: unknown) => logger.debug("the search for paths that wait failed", { reason: CfsError.from(failure).message }))
      .finally(() => (this.#dueMs = clock.monotonicMs() + freshMs)));
  }

  /** Null while all shards work. It has all paths, so `withVisibleWaits` must filter it. */
  get details(): DarkDetails | null {
    const { shards, missing } = this.#parts.keeper.dark;
    const { paths = [], isComplete = false } = this.#found ?? {};
    return shards.length === 0 ? null : { shards, servers: missing, paths: [...paths], isComplete };
  }

  /** Every machine may read the verdict, so it names only what every user may see. */
  get reasons(): Reason[] {
    const { details } = this;
    if (details === null) return [];
    const { shards, servers, paths, isComplete } = details;
    const named = paths.flatMap(({ path, isPublic }) => (isPublic ? path : [])).slice(0, namedMax);
    const hasMore = !isComplete || paths.length > named.length;
    const where = named.length === 0 ? "their directories" : `${named.join(", ")}${hasMore ? " and others" : ""}`;
    const text = `${shards.length} of ${this.#parts.engine.shards.count} shards lack a majority, so programs wait in ${where}`;
    const { obstacle, untilMs = 0 } = this.#parts.keeper.dark;
    return [
      ...(obstacle === undefined ? [] : [obstacleReason("some shards", obstacle, () => untilMs - this.#parts.clock.monotonicMs())]),
      reason("shards-dark", text, {
        advice:
          servers.length === 0
            ? "the rest goes on"
            : `start the servers ${servers.join(", ")}, or repair the network; the rest goes on; if they are lost for good, see docs/operating/disasters.md`,
      }),
    ];
  }
}

/** Most calls are refused before they change anything. A removal could give up a last voter. */
export function refusedWhileDark(team: Team, calls: ServingCalls): ServingCalls {
  if (team.isWhole) return calls;
  const refused = adminCallNames.filter((name) => name in calls && adminCalls[name].worksWhileDark !== true);
  return { ...calls, ...Object.fromEntries(refused.map((name) => [name, () => team.mustBeWhole()])) };
}
