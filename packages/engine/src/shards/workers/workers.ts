/**
 * The background workers of an engine and of its tier, and those of all nodes for the coordinator.
 */
import type { WorkerListReply, WorkerReport } from "@cfs/api";
import { CfsError, shownText, WorkWatches } from "@cfs/core";
import type { WorkWait } from "@cfs/core";
import type { Shards } from "../shards.ts";
import type { Called } from "../team.ts";
import type { RecordReads } from "./record-reads.ts";
import { Scheduler } from "./scheduler.ts";
import type { WorkerGuard } from "./worker-guard.ts";
import { Worker } from "./worker.ts";
import type { WorkerParts, WorkerPlan } from "./worker.ts";

interface WorkersCalls {
  /** An older release does not count its walks, jobs, reads and waits. */
  workerReports(): readonly (Omit<WorkerReport, "walkedCount" | "waitingCount" | "readCount" | "waitedMs" | "isStuck"> & {
    readonly serverReadCount?: number;
  })[];
  workerStart(name: string): Promise<boolean>;
}

/** The report of work that is known only by its wait. */
export function reportOfWait(node: number, { name, task, waitedMs, isStuck, error }: WorkWait): WorkerReport {
  const state = isStuck || error !== "" ? "WORKER_FAILING" : "WORKER_BUSY";
  const counts = { failures: 0, lastErrorMs: 0, walkedCount: 0, waitingCount: 0, readCount: 0 };
  return { node, name, task, state, progress: null, lastError: error, ...counts, waitedMs, isStuck };
}

export class Workers {
  readonly guard: WorkerGuard;
  readonly reads: RecordReads;
  readonly #parts: WorkerParts;
  readonly #shards: Shards;
  readonly #callsOf: (node: number) => Called<WorkersCalls>;
  #list: readonly Worker[] = [];

  constructor(parts: Omit<WorkerParts, "scheduler" | "shards" | "watches">, shards: Shards, reads: RecordReads) {
    this.reads = reads;
    this.guard = parts.guard;
    this.#parts = { ...parts, shards, scheduler: new Scheduler(parts.clock), watches: parts.clock.watches ?? new WorkWatches(parts.clock) };
    this.#shards = shards;
    const workerReports: WorkersCalls["workerReports"] = () => this.reports.map((one) => ({ ...one, serverReadCount: reads.total }));
    // Not repeated, because a node of an older release never answers them.
    this.#callsOf = shards.offer<WorkersCalls>({ workerReports, workerStart: (name) => this.#start(name) }, [
      "workerReports",
      "workerStart",
    ]);
  }

  /** It is on the list until it is closed. */
  add(plan: WorkerPlan): Worker {
    const worker = new Worker(this.#parts, plan);
    this.#list = [...this.list, worker];
    return worker;
  }

  get list(): readonly Worker[] {
    return this.#list.filter(({ isClosed }) => !isClosed);
  }

  /** Of this node. A worker can be stopped here although it runs on the coordinator now. */
  get reports(): readonly WorkerReport[] {
    const node = this.#shards.team.self;
    const waits = new Map(this.#parts.watches.waits.map((wait) => [wait.name, wait]));
    const present = this.list.map(({ report }): WorkerReport => {
      const { waitedMs = 0, isStuck = false, error = "" } = waits.get(report.name) ?? {};
      const own = { node, ...report, readCount: this.reads.of(report.name), waitedMs, isStuck };
      return isStuck && report.state !== "WORKER_STOPPED"
        ? { ...own, state: "WORKER_FAILING", lastError: error, ...(error !== report.lastError && { lastErrorMs: 0 }) }
        : own;
    });
    const absent = [...this.guard.stopped]
      .filter(([stopped]) => !present.some(({ name }) => name === stopped))
      .map(([name, error]): WorkerReport => {
        const report = reportOfWait(node, { name, task: "has no work on this server now", waitedMs: 0, isStuck: false, error });
        return { ...report, state: "WORKER_STOPPED", readCount: this.reads.of(name) };
      });
    return [...present, ...absent];
  }

  async #start(name: string): Promise<boolean> {
    if (!(await this.guard.release(name))) return false;
    this.#parts.logger.info("a stopped worker starts again", { worker: name });
    this.list.find((worker) => worker.name === name)?.start(0);
    return true;
  }

  async everywhere(): Promise<WorkerListReply> {
    const nodes = this.#shards.team.present;
    const answers = await Promise.allSettled(nodes.map((node) => this.#callsOf(node).workerReports()));
    const lists = answers.map((answer) => (answer.status === "fulfilled" ? answer.value : []));
    return {
      workers: lists
        .flat()
        .map(({ serverReadCount: _, ...one }) => ({ walkedCount: 0, waitingCount: 0, readCount: 0, waitedMs: 0, isStuck: false, ...one })),
      servers: lists.flatMap(([one]) => (one?.serverReadCount === undefined ? [] : [{ node: one.node, readCount: one.serverReadCount }])),
      silentNodes: nodes.filter((_, at) => answers[at]?.status === "rejected"),
    };
  }

  /** Resolves with the nodes on which it was stopped. */
  async startEverywhere(name: string): Promise<number[]> {
    const { workers } = await this.everywhere();
    const named = workers.filter((worker) => worker.name === name);
    if (named.length === 0) {
      const next = `use one of: ${[...new Set(workers.map((worker) => worker.name))].join(", ")}`;
      throw new CfsError("NOT_FOUND", `no server has a worker ${shownText(name.slice(0, 100))} now`, { details: { next } });
    }
    const nodes = named.filter(({ state }) => state === "WORKER_STOPPED").map(({ node }) => node);
    await Promise.all(nodes.map((node) => this.#callsOf(node).workerStart(name)));
    return nodes;
  }
}
