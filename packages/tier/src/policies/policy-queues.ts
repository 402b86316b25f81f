/**
 * Applies `user.cfs.tier` by the queues of the shards. A changed policy, a move or a clone queues
 * its inode. One walk below it queues the segments that are in the wrong place. The coordinator
 * gives the steps, and each node does those of its shards.
 *
 * Invariant: all shards watch before a walk begins, so what the walk misses gets its own task.
 */
import { inParallel, pause, Serial } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { CallsOf } from "@cfs/engine";
import {
  kindRange,
  lostMark,
  parseXattrKey,
  policyName,
  rootsMark,
  shardOfSegment,
  taskName,
  taskNumber,
  tierQueues,
  watchMark,
} from "@cfs/namespace";
import type { TaskChange, TierQueue, TierTask } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { ColdReader } from "../data/cold-reader.ts";
import { recordPages } from "../recovery/record-pages.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import { PolicyLookup } from "./policy-lookup.ts";
import { visit } from "./tree-walk.ts";
import type { Visit } from "./tree-walk.ts";

interface PolicyCalls {
  /** True if the file system has had a policy, as far as this node knows. */
  tierFindRoots(): Promise<boolean>;
  /** Whether a shard of this node has `lostMark`. */
  tierHasLostTasks(): boolean;
  tierSearchAgain(): Promise<void>;
  tierEndLoss(): Promise<void>;
  tierWatch(): Promise<void>;
  tierWalk(): Promise<void>;
  /** Queues the segments of one visit, and returns what is left to visit. */
  tierApply(ino: InodeNumber, cookie: number, policy: "flash" | "s3"): Promise<Visit["next"]>;
  /** False if something waits for space. */
  tierFetch(): Promise<boolean>;
  tierClearQueues(): Promise<void>;
}

const tasksPerPage = 64;
/** Of one step. Its commits make the next one due. */
const stepMs = 10_000;
/** The search for policies stores its cursor after so many attributes. */
const attributesPerMark = 4_096;
const searched = Number.MAX_SAFE_INTEGER;

export function added(queue: TierQueue, name: string, numbers: readonly number[] = []): TaskChange {
  return { kind: "addTask", queue, name, numbers };
}

export function ended(task: TierTask, numbers: readonly number[] = []): TaskChange {
  return { ...task, kind: "endTask", numbers };
}

/** Null if damage has made it one of another shard. */
export function segmentOfTask(shard: Shard, task: TierTask): SegmentId | null {
  const id = taskNumber(task) as SegmentId;
  return shardOfSegment(id) === shard.id - 1 ? id : null;
}

export class PolicyQueues {
  readonly #tier: TierContext;
  readonly #cold: Pick<ColdReader, "recallUnlessLost">;
  readonly #callsOf: CallsOf<PolicyCalls>;
  readonly #turns = new Serial();
  /** The `changeCount` of all nodes before the last step of each kind that has left no work. */
  readonly #seen = { walk: -1, fetch: -1 };
  /** The tier is being removed under these settings. */
  #clearedRevision = -1;

  constructor(tier: TierContext, cold: Pick<ColdReader, "recallUnlessLost">) {
    const { shards, workers } = tier.engine;
    this.#tier = tier;
    this.#cold = cold;
    this.#callsOf = shards.offer<PolicyCalls>({
      tierFindRoots: () => workers.guard.run("tier-policies", () => this.#findRoots()),
      tierHasLostTasks: () => shards.list.some(({ state }) => state.tierTasks.numbersOf("marks", lostMark) !== null),
      tierSearchAgain: () => inParallel(shards.list, 32, (shard) => tier.commitIn(shard, [added("marks", rootsMark, [0])])),
      tierEndLoss: () => this.#drain("marks", async (_, marks) => marks.flatMap((mark) => (mark.name === lostMark ? ended(mark) : []))),
      tierWatch: () =>
        inParallel(shards.list, 32, (shard) => tier.commitIn(shard, shard.state.tierTasks.isWatching ? [] : [added("marks", watchMark)])),
      tierWalk: () => workers.guard.run("tier-policies", () => this.#drain("inodes", (_, tasks) => this.#walk(tasks))),
      tierApply: (ino, cookie, policy) => workers.guard.run("tier-policies", () => this.#apply(ino, cookie, policy)),
      tierFetch: () => workers.guard.run("tier-fetcher", () => this.#fetch()),
      tierClearQueues: async () => {
        for (const queue of tierQueues) await this.#drain(queue, async (_, tasks) => tasks.map((task) => ended(task)), Infinity);
      },
    });
  }

  /** On the coordinator, as the next two. */
  walkIfDue(changeCount: number): Promise<void> {
    return this.#turns.run(async () => {
      if (changeCount === this.#seen.walk || this.#tier.settings.revision === this.#clearedRevision) return;
      if ((await this.#callsOf.everywhere((calls) => calls.tierHasLostTasks())).includes(true)) {
        await this.#callsOf.everywhere((calls) => calls.tierSearchAgain());
        await this.#callsOf.everywhere((calls) => calls.tierEndLoss());
      }
      if ((await this.#callsOf.everywhere((calls) => calls.tierFindRoots())).includes(true)) {
        await this.#callsOf.everywhere((calls) => calls.tierWatch());
        await this.#callsOf.everywhere((calls) => calls.tierWalk());
      }
      this.#seen.walk = changeCount;
    });
  }

  async fetchIfDue(changeCount: number): Promise<void> {
    if (changeCount === this.#seen.fetch || !this.#tier.engine.shards.first.state.tierTasks.isWatching) return;
    if (!(await this.#callsOf.everywhere((calls) => calls.tierFetch())).includes(false)) this.#seen.fetch = changeCount;
  }

  /** Without a tier nobody would take the tasks. */
  clear(): Promise<void> {
    return this.#turns.run(async () => {
      this.#clearedRevision = this.#tier.settings.revision;
      if (this.#tier.hasQueues) await this.#callsOf.everywhere((calls) => calls.tierClearQueues());
    });
  }

  async #findRoots(): Promise<boolean> {
    const { engine, clock } = this.#tier;
    const endMs = clock.monotonicMs() + stepMs;
    let hasAny = false;
    await inParallel(engine.shards.list, 16, async (shard) => {
      const { tierTasks } = shard.state;
      while (tierTasks.areKept && tierTasks.numbersOf("marks", rootsMark)?.[0] !== searched && clock.monotonicMs() < endMs)
        await this.#search(shard);
      if (tierTasks.isWatching || (await tierTasks.list("inodes", 1)).length > 0) hasAny = true;
    });
    return hasAny;
  }

  /** A step of the one search for the policies that are older than the tier or its queues. */
  async #search(shard: Shard): Promise<void> {
    const tier = this.#tier;
    const [first] = shard.state.tierTasks.numbersOf("marks", rootsMark) ?? [];
    if (first === undefined) return tier.commitIn(shard, [added("marks", rootsMark, [0])]);
    while (shard.machine.isCutting) await pause(tier.clock, 2);
    shard.machine.store();
    const changes: TaskChange[] = [];
    let [next, count] = [searched, 0];
    for await (const page of recordPages(shard.machine.space, { ...kindRange("X"), begin: `X${taskName(first as InodeNumber)}` }, 64)) {
      tier.mustBeOpen();
      const found = page.map(({ key }) => parseXattrKey(key));
      for (const { ino, nameBytes } of found) if (nameBytes === policyName) changes.push(added("inodes", taskName(ino)));
      const last = found.at(-1)?.ino ?? 0;
      if ((count += page.length) < attributesPerMark || last <= first) continue;
      next = last;
      break;
    }
    return tier.commitIn(shard, [...changes, added("marks", rootsMark, [next])]);
  }

  /** The shards take turns. One whose page changes nothing waits for the next step. */
  async #drain(
    queue: TierQueue,
    work: (shard: Shard, tasks: readonly TierTask[]) => Promise<TaskChange[]>,
    limitMs = stepMs,
  ): Promise<void> {
    const tier = this.#tier;
    const endMs = tier.clock.monotonicMs() + limitMs;
    for (const busy = new Set(tier.engine.shards.list); busy.size > 0 && tier.clock.monotonicMs() < endMs;) {
      for (const shard of busy) {
        tier.mustBeOpen();
        const tasks = await shard.state.tierTasks.list(queue, tasksPerPage);
        const changes = tasks.length === 0 ? [] : await work(shard, tasks);
        await tier.commitIn(shard, changes);
        if (changes.length === 0) busy.delete(shard);
      }
    }
  }

  async #walk(tasks: readonly TierTask[]): Promise<TaskChange[]> {
    const lookup = new PolicyLookup(this.#tier.engine);
    const changes: TaskChange[] = [];
    await inParallel(tasks, 8, async (task) => {
      const ino = taskNumber(task) as InodeNumber;
      const policy = ino === 0 ? "auto" : await lookup.ofInode(ino);
      const next = policy === "auto" ? [] : await this.#callsOf.ofInode(ino).tierApply(ino, task.numbers[0] ?? 0, policy);
      // The task ends last, because the changes can take several commands.
      for (const [below] of next) if (below !== ino) changes.push(added("inodes", taskName(below)));
      changes.push(ended(task, next.find(([one]) => one === ino)?.slice(1)));
    });
    return changes;
  }

  async #apply(ino: InodeNumber, cookie: number, policy: "flash" | "s3"): Promise<Visit["next"]> {
    const shard = this.#tier.engine.shards.ofInode(ino);
    const { segments, next } = await visit(this.#tier, ino, cookie, ino);
    const misplaced = segments.filter(([, evictedBytes]) => evictedBytes > 0 === (policy === "flash"));
    await this.#tier.commitIn(
      shard,
      misplaced.map(([id]) => added(policy === "flash" ? "coming" : "leaving", taskName(id))),
    );
    return next;
  }

  async #fetch(): Promise<boolean> {
    const tier = this.#tier;
    if (!tier.isListed || tier.fullness >= fullness.recallEnds) return false;
    let isDone = true;
    await this.#drain("coming", async (shard, tasks) => {
      const lookup = new PolicyLookup(tier.engine);
      const changes: TaskChange[] = [];
      await inParallel(tasks, 16, async (task) => {
        const id = segmentOfTask(shard, task);
        if (id === null || (await lookup.ofSegment(id)) !== "flash" || (await this.#cold.recallUnlessLost(id, fullness.recallEnds)))
          changes.push(ended(task));
        else isDone = false;
      });
      return changes;
    });
    return isDone;
  }
}
