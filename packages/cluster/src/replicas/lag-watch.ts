/**
 * Finds the voters that are behind in any shard that this node leads. A shard would wait for such a
 * voter if another one stopped.
 *
 * Invariant: a voter that has just come back is behind until it has all that was committed before,
 * and while it is unsure.
 */
import { progressOf, stretchOf } from "@cfs/core";
import type { Clock, Progress } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import type { GroupId } from "@cfs/replication";

export interface LagWatchParts {
  readonly replicas: Pick<Replicas, "driver">;
  readonly groups: readonly GroupId[];
  readonly clock: Clock;
}

/** A voter that gets a backlog or a whole copy. */
export interface CatchingUp extends Progress {
  readonly node: number;
}

/** A voter must have what was committed between one and two of these times ago. */
const lagMs = 2_000;

/** Commit indexes of one shard. */
interface Commits {
  /** Each voter must have it. */
  due: number;
  next: number;
  nextSinceMs: number;
  /** At the last look. */
  last: number;
}

export class LagWatch {
  readonly #parts: LagWatchParts;
  readonly #commits = new Map<GroupId, Commits>();
  /** Shards in which a voter was behind at the last look. */
  #open: readonly GroupId[] = [];
  #upText = "";
  /** By node: the first look at which it was behind. */
  readonly #starts = new Map<number, { readonly sentBytes: number; readonly atMs: number }>();
  /** At the last look. */
  catchingUp: readonly CatchingUp[] = [];

  constructor(parts: LagWatchParts) {
    this.#parts = parts;
    for (const group of parts.groups) {
      const { commit } = parts.replicas.driver.status(group);
      this.#commits.set(group, { due: commit, next: commit, last: commit, nextSinceMs: parts.clock.monotonicMs() });
    }
  }

  /** Returns those of the nodes that are behind. */
  look(up: readonly number[]): number[] {
    const { replicas, groups, clock } = this.#parts;
    const [nowMs, isNews, behind, open] = [clock.monotonicMs(), up.join() !== this.#upText, new Map<number, number>(), [] as GroupId[]];
    // A shard sleeps only when all replicas that its leader reaches have everything.
    const reachesAll = up.every((node) => replicas.driver.ranks.isUp(node));
    for (const group of isNews || !reachesAll ? groups : new Set([...replicas.driver.awakeGroups, ...this.#open])) {
      const commits = this.#commits.get(group);
      if (commits === undefined) continue;
      const { commit, progress, configuration } = replicas.driver.status(group);
      if (isNews) commits.next = commits.last;
      if (isNews || nowMs - commits.nextSinceMs >= lagMs * stretchOf(clock))
        [commits.due, commits.next, commits.nextSinceMs] = [commits.next, commit, nowMs];
      commits.last = commit;
      const voters = [...configuration.voters, ...configuration.votersOutgoing].filter((node) => up.includes(node));
      const late = progress.filter(
        (one) => voters.includes(one.node) && (one.state === "snapshot" || one.match < commits.due || one.isUnsure === true),
      );
      for (const one of late) behind.set(one.node, (behind.get(one.node) ?? 0) + replicas.driver.lackingBytes(group, one));
      if (late.length > 0) open.push(group);
    }
    this.#upText = up.join();
    this.#open = open;
    this.#measure(behind, nowMs);
    return up.filter((node) => behind.has(node));
  }

  #measure(lackingBytes: ReadonlyMap<number, number>, nowMs: number): void {
    for (const node of this.#starts.keys()) if (!lackingBytes.has(node)) this.#starts.delete(node);
    this.catchingUp = [...lackingBytes].flatMap(([node, remainingBytes]) => {
      const sentBytes = this.#parts.replicas.driver.sent.bytesByReplica.get(node) ?? 0;
      const start = this.#starts.get(node) ?? { sentBytes, atMs: nowMs };
      this.#starts.set(node, start);
      return sentBytes === start.sentBytes
        ? []
        : [{ node, ...progressOf(sentBytes - start.sentBytes, remainingBytes, nowMs - start.atMs) }];
    });
  }
}
