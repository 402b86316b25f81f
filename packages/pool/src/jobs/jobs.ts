/** Runs one job at a time, watches the drives, and starts the repairs and scrubs that are due. */
import { CfsError, Periodic, WorkWatches } from "@cfs/core";
import type { WorkWait, WorkWatch } from "@cfs/core";
import { checkApart } from "../config.ts";
import type { Pool } from "../pool.ts";
import { fromSystem, refusal } from "../refusal.ts";
import { drain } from "./drain.ts";
import { importFiles } from "./import.ts";
import { Job, type JobProgress, type JobResult } from "./job.ts";
import { reportLeftBehind } from "./leave.ts";
import { PacedScrub } from "./paced-scrub.ts";
import { add, connect, heal } from "./rebuild.ts";
import { scrub } from "./scrub.ts";

export type JobRequest =
  | { readonly command: "scrub"; readonly repair: boolean }
  | { readonly command: "import"; readonly liveraid?: string }
  | { readonly command: "rebuild" | "drain"; readonly drive: string }
  | { readonly command: "add" | "replace"; readonly drive: string; readonly path: string };

interface Running {
  readonly job: Job;
  /** A job of a higher rank stops it. */
  readonly rank: number;
  readonly ended: Promise<unknown>;
}

const rank = { healing: 0, scrub: 1, other: 2 } as const;

async function work(pool: Pool, request: JobRequest, job: Job): Promise<void> {
  if (request.command === "scrub") return scrub(pool, request.repair, job);
  if (request.command === "import") return importFiles(pool, job, request.liveraid);
  const { mountpoint } = pool.config;
  if ("path" in request && mountpoint !== null) checkApart({ ...pool.config, content: [request.path] }, mountpoint);
  if (request.command === "add") return add(pool, request.drive, request.path, job);
  const drive = pool.drives.named(request.drive);
  if (request.command === "drain") return drain(pool, drive, job);
  await pool.commits.commit();
  const { role, index } = drive.record;
  const isBehind = role === "data" ? pool.catalog.absentOn(index).length > 0 : pool.catalog.stripes.staleCount(index) > 0;
  // If the pool knows of no loss, only a scrub can find what the operator has seen.
  const seemsComplete = request.command === "rebuild" && drive.isOnline && !isBehind;
  if ("path" in request && request.path !== drive.path) await reportLeftBehind(pool, drive, job);
  await connect(pool, drive, "path" in request ? request.path : null);
  await (seemsComplete || drive.record.isDamaged ? scrub(pool, true, job) : heal(pool, job));
}

export class Jobs {
  readonly #pool: Pool;
  readonly #watch: Periodic;
  readonly #paced: PacedScrub;
  readonly #watches: WorkWatches;
  readonly #own: Readonly<Record<"commits" | "repair" | "scrub", WorkWatch>>;
  #running: Running | null = null;
  #healedMs = 0;
  #scrubRestsUntilMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(pool: Pool) {
    this.#pool = pool;
    this.#paced = new PacedScrub(pool);
    const watches = (this.#watches = new WorkWatches(pool.clock));
    const doneCount = (): number => this.#running?.job.stepCount ?? 0;
    this.#own = {
      commits: watches.add({ name: "commits", task: "stores changes, and checks the drives" }),
      repair: watches.add({ name: "repair", task: "rebuilds and drains drives", doneCount }),
      scrub: watches.add({ name: "scrub", task: "verifies all data once in a period", doneCount }),
    };
    this.#watch = new Periodic(pool, { intervalMs: 1000, failure: "the drives cannot be checked" }, () => this.#check());
  }

  get progress(): JobProgress | null {
    return this.#running?.job.progress ?? null;
  }

  /** Of the work that nobody has asked for. Who starts a job sees how it goes. */
  get waits(): WorkWait[] {
    return this.#watches.waits;
  }

  watch(): void {
    this.#watch.start(0);
  }

  /** `onStart` gets the job before it begins. */
  async run(request: JobRequest, onStart: (job: Job) => void): Promise<JobResult> {
    const job = new Job("drive" in request ? `${request.command} ${request.drive}` : request.command, this.#pool.logger);
    const own = request.command === "scrub" ? rank.scrub : rank.other;
    while (this.#running !== null) {
      if (this.#running.rank >= own)
        throw refusal("BUSY", `the pool is busy with: ${this.#running.job.label}`, "wait for it; see: cfs pool status");
      this.#running.job.stop(`${job.label} goes first`);
      await this.#running.ended;
    }
    onStart(job);
    try {
      await this.#start(job, own, () => work(this.#pool, request, job));
    } finally {
      this.#pool.commits.needsHealing = true;
    }
    const { findings: _, ...counts } = job.result;
    this.#pool.logger.info("a job has ended", { job: job.label, ...counts });
    return job.result;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#watch.close();
    this.#running?.job.stop("the pool stops");
    await this.#running?.ended;
    this.#paced.save();
  }

  #start(job: Job, own: number, run: () => Promise<void>): Promise<void> {
    if (this.#isClosed) return Promise.reject(refusal("AGAIN", "the pool stops", "try again in a moment"));
    const done = run().finally(() => (this.#running = null));
    const ended = done.catch((reason: unknown) => {
      const { code, text } = CfsError.from(fromSystem(reason));
      if (code !== "INTERRUPTED") this.#pool.logger.error("a job has failed", { job: job.label, reason: text });
    });
    this.#running = { job, rank: own, ended };
    return done;
  }

  /** Each run takes up all that is left, so its success ends the wait. */
  async #watched(watch: WorkWatch, retryMs: number, run: () => Promise<void>): Promise<void> {
    const attempt = watch.begin();
    try {
      await run();
      watch.forgetFailures();
    } catch (reason) {
      const { code, message } = CfsError.from(fromSystem(reason));
      if (code !== "INTERRUPTED") watch.fail(message, retryMs);
      throw reason;
    } finally {
      attempt.end();
    }
  }

  async #check(): Promise<void> {
    const { commits, drives, space, content, clock, config, logger } = this.#pool;
    // It gets its turn between two commits, so it also waits for one that hangs.
    await this.#watched(this.#own.commits, 0, () =>
      commits.exclusive(async () => {
        await drives.checkLabels();
        await space.measure();
        this.#pool.writeThrough.forgetRested();
      }),
    );
    if (commits.failure !== null) return;
    if (content.hasChanges) commits.changed(0);
    const isDue = commits.needsHealing || clock.monotonicMs() - this.#healedMs > config.retrySeconds * 1000;
    if (this.#running !== null) return;
    if (!isDue) return this.#scrubIfDue();
    content.retry();
    commits.needsHealing = false;
    const job = new Job("repair", logger);
    // What fails again is tried after the interval, and not at once. The log has the reason.
    const ended = (): void => {
      this.#healedMs = clock.monotonicMs();
      if (job.result.problems > 0) commits.needsHealing = false;
    };
    this.#start(job, rank.healing, () => this.#watched(this.#own.repair, config.retrySeconds * 1000, () => heal(this.#pool, job))).then(
      ended,
      ended,
    );
  }

  #scrubIfDue(): void {
    const { clock, config, logger } = this.#pool;
    if (clock.monotonicMs() < this.#scrubRestsUntilMs || !this.#paced.isDue()) return;
    const job = new Job("automatic scrub", logger);
    // The log has the reason of a failure.
    const slice = (): Promise<void> => this.#watched(this.#own.scrub, config.retrySeconds * 1000, () => this.#paced.slice(job));
    this.#start(job, rank.healing, slice).catch((reason: unknown) => {
      if (CfsError.from(reason).code !== "INTERRUPTED") this.#scrubRestsUntilMs = clock.monotonicMs() + config.retrySeconds * 1000;
    });
  }
}
