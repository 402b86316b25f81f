/**
 * Runs restores while this node coordinates (docs/adr/0091-restore-jobs.md). A job outlasts epochs,
 * but not its coordinator: the next one ends its session, and marks it as incomplete.
 *
 * Invariant: no two jobs run on targets of which one lies in the other.
 */
import { randomBytes } from "node:crypto";
import { restoresMax, restoresPerTenantMax, tooManyRestores } from "@cfs/api";
import type { RestoreJob, RestoreRequest } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, pause, Serial, waitAtMost } from "@cfs/core";
import type { Address, ClientId } from "@cfs/core";
import { isPassing } from "@cfs/engine";
import { callingTenant } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import type { Policies } from "../policies/policies.ts";
import type { SiteHostParts } from "../sites/site-host.ts";
import { entranceOf } from "./entrance.ts";
import { JobBook } from "./job-book.ts";
import type { JobPorts, StoredJob } from "./job-book.ts";
import { isWithin, parsePath, spelled } from "./reach.ts";
import { tenantOn } from "./restore-borders.ts";
import { commandOf, planRestore } from "./restore-plan.ts";
import { copyNotes, previewOf } from "./restore-preview.ts";
import { provenEnding, RestoreRun } from "./restore-run.ts";
import type { Ending, Epoch } from "./restore-run.ts";
import type { Entrance } from "./restorer-protocol.ts";
import type { PairPorts } from "../sites/pair-book.ts";

export type RestorePorts = JobPorts & PairPorts;

type RestoreCalls = Pick<ServingCalls, "restorePlan" | "restoreStart" | "restoreList" | "restoreStop">;

const epochWaitMs = 30_000;
const epochLookMs = 100;
const closeWaitMs = 1_000;
const serverLost = "its server has stopped, or does not coordinate any more";

function mustHaveRoom(all: readonly StoredJob[], target: string, tenantId: string | null): void {
  const running = all.filter(({ state }) => state === "running");
  const details = { next: "wait, or stop one; see: cfs admin restore list" };
  if (running.map((job) => parsePath(job.target)).some((other) => isWithin(other, target) || isWithin(target, other)))
    throw new CfsError("BUSY", `another restore works on ${spelled(target)}`, { details });
  if (running.length >= restoresMax || running.filter((job) => job.tenantId === tenantId).length >= restoresPerTenantMax)
    throw new CfsError("BUSY", tooManyRestores, { details });
}

function isRunOf(job: StoredJob, request: RestoreRequest): boolean {
  return (["snapshot", "path", "to", "entryId"] as const).every((field) => job.request[field] === request[field]);
}

function isRepeatedBy(old: StoredJob, { request }: StoredJob): boolean {
  return old.state === "incomplete" && isRunOf(old, request);
}

export class RestoreHost {
  readonly #parts: SiteHostParts;
  readonly #listen: () => Address;
  readonly #runs = new Map<string, { readonly run: RestoreRun; readonly ended: Promise<void> }>();
  readonly #turns = new Serial();
  #epoch: Epoch | null = null;
  #isClosed = false;

  constructor(parts: SiteHostParts, listen: () => Address) {
    this.#parts = parts;
    this.#listen = listen;
  }

  /** This node coordinates, until the result is disposed. */
  attach(engine: RestorePorts, policies: Policies): Disposable & { readonly calls: RestoreCalls } {
    const book = new JobBook(engine);
    this.#epoch = { book, policies };
    this.#review(book).catch((reason: unknown) => this.#warn(reason));
    const calls: RestoreCalls = {
      restorePlan: async (request, caller) => previewOf(engine, await planRestore(engine, request, caller)),
      restoreStart: async (request, caller) => {
        // A mount may still hold the delete.
        await engine.snapshots.flushMounts();
        await this.#review(book);
        return { job: await this.#turns.run(() => this.#start(engine, book, request, caller)) };
      },
      restoreList: async (_request, caller) => ({
        jobs: book.all.filter((job) => job.tenantId === (callingTenant(caller) ?? job.tenantId)).map((job) => this.#shown(job)),
      }),
      restoreStop: async (request, caller) => ({ job: await this.#stop(book, request.id, callingTenant(caller)) }),
    };
    return { calls, [Symbol.dispose]: () => void (this.#epoch?.book === book && (this.#epoch = null)) };
  }

  #shown({ tenantId: _tenantId, session: _session, filled: _filled, ...job }: StoredJob): RestoreJob {
    const progress = job.state === "running" ? (this.#runs.get(job.id)?.run.progress ?? null) : null;
    return { problemCode: "", ...job, progress, command: commandOf(job.request) };
  }

  /** Makes the book and the processes agree. Another node may have coordinated in between. */
  #review(book: JobBook): Promise<void> {
    return this.#turns.run(async () => {
      const running = book.all.filter(({ state }) => state === "running").map(({ id }) => id);
      for (const [id, { run }] of this.#runs) if (!running.includes(id)) run.kill(serverLost);
      for (const id of running.filter((one) => !this.#runs.has(one)))
        await this.#end(book, id, { problem: serverLost, problemCode: "AGAIN", result: null });
    });
  }

  async #start(engine: RestorePorts, book: JobBook, asked: RestoreRequest, caller: Caller): Promise<RestoreJob> {
    const { clock } = this.#parts;
    const plan = await planRestore(book.engine, asked, caller);
    // A command that was killed has left its job running, and the same command must complete it.
    const same = book.all.find((job) => job.state === "running" && isRunOf(job, plan.request));
    if (same !== undefined && plan.snapshot !== null) return this.#shown(same);
    mustHaveRoom(book.all, plan.target, callingTenant(caller));
    const job: StoredJob = {
      id: randomBytes(4).toString("hex"),
      request: plan.request,
      target: spelled(plan.target),
      tenantId: tenantOn(book.engine, plan.present.line)?.id ?? "",
      state: "running",
      startedMs: clock.wallTime().sec * 1000,
      endedMs: 0,
      session: "",
      problem: "",
      undoSnapshot: "",
      notes: copyNotes(engine, plan),
      result: null,
    };
    await book.rewrite((all) => [job, ...all.map((old) => (isRepeatedBy(old, job) ? { ...old, state: "repeated" as const } : old))]);
    if (this.#isClosed) throw new CfsError("AGAIN", "this server is stopping");
    const run = new RestoreRun({ clock, entrance: () => this.entrance, inEpoch: (work) => this.#inEpoch(work) }, job.id, plan, caller);
    const ended = run
      .run()
      .then((ending) => this.#inEpoch((epoch) => this.#end(epoch.book, job.id, ending)))
      .catch((reason: unknown) => this.#warn(reason))
      .finally(() => this.#runs.delete(job.id));
    this.#runs.set(job.id, { run, ended });
    return this.#shown(job);
  }

  async #stop(book: JobBook, id: string, tenantId: string | null): Promise<RestoreJob> {
    await this.#review(book);
    const running = this.#runs.get(book.withId(id, tenantId).id);
    running?.run.stop();
    await running?.ended;
    return this.#shown(book.withId(id));
  }

  /** Viewers read the event, so it has no path and no reason. */
  async #end(book: JobBook, id: string, reported: Ending): Promise<void> {
    const { session, state, filled } = book.withId(id);
    if (state !== "running") return;
    // Mounts would wait for a session whose process is gone.
    if (session !== "") await book.engine.sessions.evict(session as ClientId, "its process has ended", { isNews: false });
    // Another run would refuse a complete copy as a directory that is not empty.
    const ending = (reported.problemCode === "AGAIN" ? await provenEnding(book.engine, filled) : null) ?? reported;
    const isDone = ending.problem === "";
    await book.change(id, {
      ...ending,
      filled: undefined,
      state: isDone ? "done" : "incomplete",
      endedMs: this.#parts.clock.wallTime().sec * 1000,
    });
    const text = `the restore ${id} is ${isDone ? "done" : "not complete; to finish it, see: cfs admin restore list"}`;
    this.#parts.record({ kind: "restore", level: isDone ? "note" : "warning", subject: id, text });
  }

  /** How a child process connects to this server. */
  get entrance(): Entrance {
    return entranceOf(this.#parts, this.#listen());
  }

  async #inEpoch<Result>(work: (epoch: Epoch) => Promise<Result>): Promise<Result> {
    const { clock, replicas } = this.#parts;
    for (const untilMs = clock.monotonicMs() + epochWaitMs; ; await pause(clock, epochLookMs)) {
      const epoch = this.#epoch;
      const isLate = this.#isClosed || clock.monotonicMs() > untilMs;
      if (epoch === null && (isLate || ![0, replicas.self].includes(replicas.leader))) throw new CfsError("AGAIN", serverLost);
      try {
        if (epoch !== null) return await work(epoch);
      } catch (reason) {
        if (!isPassing(reason) || isLate) throw reason;
      }
    }
  }

  #warn(reason: unknown): void {
    this.#parts.logger.warn("the end of a restore was not stored; the next epoch does that", { reason: CfsError.from(reason).text });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const runs = [...this.#runs.values()];
    for (const { run } of runs) run.kill(serverLost);
    await waitAtMost(this.#parts.clock, closeWaitMs, Promise.all(runs.map(({ ended }) => ended)));
  }
}
