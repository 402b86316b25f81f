/**
 * One running restore, as its coordinator sees it: the process, and what that asks for.
 *
 * Invariant: the stored job has the session, and the name of the undo snapshot, before the process
 * replaces anything.
 */
import type { RestoreProgress, RestoreResult } from "@cfs/api";
import { assert, callOn, CfsError, counted, nameByTime, rootInode, withinMemory } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildProgram } from "@cfs/core/child";
import { ViewTree } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { live } from "@cfs/namespace";
import type { Caller } from "@cfs/trust";
import { restoreSettings } from "../admin/restored-settings.ts";
import type { Policies } from "../policies/policies.ts";
import type { JobBook, StoredJob } from "./job-book.ts";
import { above, namesOf, spelled } from "./reach.ts";
import { newestTenantSec } from "./restore-borders.ts";
import { planRestore, unfinishedMark } from "./restore-plan.ts";
import type { Plan } from "./restore-plan.ts";
import { protocolVersion } from "./restorer-protocol.ts";
import type { Entrance, Filled, HostCalls, Order, RestorerCalls, Step } from "./restorer-protocol.ts";

export interface Epoch {
  readonly book: JobBook;
  readonly policies: Policies;
}

export interface RestoreRunParts {
  readonly clock: Clock;
  readonly entrance: () => Entrance;
  /** Repeats the work in the next epoch. Fails when this node does not coordinate any more. */
  readonly inEpoch: <Result>(work: (epoch: Epoch) => Promise<Result>) => Promise<Result>;
}

export type Ending = Pick<StoredJob, "problem" | "problemCode" | "result">;

const stopWaitMs = 5_000;
const listedCharsMax = 16_000;
const problemCharsMax = 1_000;

const restorer: ChildProgram = {
  url: new URL("./restorer-main.ts", import.meta.url),
  argument: String(protocolVersion),
  heapFlags: [`--max-old-space-size=${Math.floor(withinMemory(2 ** 31, 1 / 4) / 2 ** 20)}`],
  passedVariables: /^GLIBC_TUNABLES$/,
  errorOf: ({ why }) => new CfsError("IO", `its process has ended: ${why.split("\n")[0]}`),
};

function orderOf({ path, target, snapshot, entry, from, line, request }: Plan): Order {
  const to = target === path ? null : namesOf(target);
  if (snapshot === null) {
    const places = entry === null ? { path: namesOf(target), to: null } : { path: namesOf(path), to };
    return { kind: "trash", ...places, entry, sinceSec: request.sinceMs === 0 ? null : Math.floor(request.sinceMs / 1000) };
  }
  const top = { consistencyPoint: snapshot.cut, inode: from.ino };
  if (to !== null) return { kind: "copy", ...top, to, wantsFilled: true };
  if (from.kind === "directory") return { kind: "in place", ...top, fileName: undefined };
  const parent = line.at(-2);
  assert(parent !== undefined, "a file lies in a directory");
  return { kind: "in place", ...top, inode: parent.ino, fileName: namesOf(path).at(-1) };
}

function firstOf<Item>(items: readonly Item[]): Item[] {
  let chars = 0;
  return items.filter((item) => (chars += JSON.stringify(item).length) <= listedCharsMax);
}

function problemOf({ problemCount, settings }: RestoreResult): string {
  if (problemCount > 0) return `${counted(problemCount, "entry", "entries")} had a problem`;
  return settings.some(({ problem }) => problem !== "") ? "a directory lacks a setting" : "";
}

/** For a job that has lost its coordinator and its session. Null unless its copy is complete. */
export async function provenEnding({ views }: Ports<"views">, filled: Filled | undefined): Promise<Ending | null> {
  if (filled === undefined) return null;
  const top = await views.inode(live, filled.top);
  if (top === null || top.xattrNames.includes(unfinishedMark) || top.flags !== filled.flags) return null;
  return { result: filled.result, problem: problemOf(filled.result) };
}

export class RestoreRun {
  readonly #parts: RestoreRunParts;
  readonly #id: string;
  readonly #caller: Caller;
  readonly #child: Child<RestorerCalls>;
  #plan: Plan;
  #step: Step = { phase: "starting", doneCount: 0, totalCount: null };
  #phaseBegin = { timeMs: 0, doneCount: 0 };
  #whyEnded: CfsError | null = null;

  constructor(parts: RestoreRunParts, id: string, plan: Plan, caller: Caller) {
    this.#parts = parts;
    this.#id = id;
    this.#plan = plan;
    this.#caller = caller;
    const answer = (name: string, args: readonly unknown[]): Promise<unknown> =>
      parts.inEpoch(({ book }) => callOn(this.#callsOn(book), name, args));
    this.#child = new Child({ clock: parts.clock, answer }, restorer);
  }

  get progress(): RestoreProgress {
    const { phase, doneCount, totalCount } = this.#step;
    const elapsedMs = Math.max(1, this.#parts.clock.monotonicMs() - this.#phaseBegin.timeMs);
    const perMs = (doneCount - this.#phaseBegin.doneCount) / elapsedMs;
    const leftMs = perMs > 0 ? Math.round(Math.max(0, (totalCount ?? 0) - doneCount) / perMs) : 0;
    return { phase, doneCount, totalCount: totalCount ?? 0, perSecond: perMs * 1000, leftMs };
  }

  /** Never fails. The process is gone afterwards. */
  async run(): Promise<Ending> {
    try {
      const copied = await this.#child.calls.run(this.#id);
      const result = { ...copied, problems: firstOf(copied.problems), settings: firstOf(await this.#restoreSettings()) };
      return { result, problem: problemOf(result) };
    } catch (reason) {
      const { code, text } = this.#whyEnded ?? CfsError.from(reason);
      return { result: null, problem: text.slice(0, problemCharsMax), problemCode: code };
    } finally {
      this.#child.kill("its work is over");
      await this.#child.ended;
    }
  }

  async #restoreSettings(): Promise<RestoreResult["settings"]> {
    const { snapshot, from, path, target } = this.#plan;
    if (snapshot === null || from.kind !== "directory" || target !== path) return [];
    const { clock, inEpoch } = this.#parts;
    const reply = await inEpoch(({ book, policies }) =>
      policies.inTurn(() => restoreSettings({ engine: book.engine, clock }, snapshot.name, from.ino)),
    );
    return reply.settings;
  }

  #callsOn(book: JobBook): HostCalls {
    return {
      report: async (step) => {
        if (step.phase !== this.#step.phase) this.#phaseBegin = { timeMs: this.#parts.clock.monotonicMs(), doneCount: step.doneCount };
        this.#step = step;
        return this.#parts.entrance();
      },
      begin: async (session) => {
        await book.change(this.#id, { session });
        // The tree may have changed while the process started.
        const plan = await planRestore(book.engine, this.#plan.request, this.#caller);
        if (plan.effect !== this.#plan.effect) throw new CfsError("BUSY", `another program has just changed ${spelled(plan.target)}`);
        this.#plan = plan;
        return orderOf(plan);
      },
      keepPresent: (directory) => this.#keepPresent(book, directory),
      filled: ({ result, ...rest }) =>
        book.change(this.#id, { filled: { ...rest, result: { ...result, problems: firstOf(result.problems) } } }),
      confirmSince: async (wantedSec) => {
        const sinceSec = Math.max(wantedSec, await newestTenantSec(book.engine, this.#plan));
        // A second run could not tell any more which deletes belong together.
        await book.change(this.#id, { request: { ...this.#plan.request, sinceMs: sinceSec * 1000 } });
        return sinceSec;
      },
    };
  }

  async #keepPresent(book: JobBook, root: InodeNumber): Promise<void> {
    const { snapshots, views } = book.engine;
    const { target, from } = this.#plan;
    const path = from.kind === "directory" ? target : above(target);
    const { startedMs } = book.withId(this.#id);
    // With the id, two jobs of one second differ, and the next epoch finds the snapshot again.
    const name = `${nameByTime("before-restore-", startedMs, [])}-${this.#id}` as Name;
    const notes = [...book.withId(this.#id).notes];
    if (!(await snapshots.list()).some((one) => one.name === name)) {
      const { unflushed } = await snapshots.create({ name, isScheduled: false }, async (cut) => {
        if ((await new ViewTree(views, cut, rootInode).pathOfDirectory(root)) === path) return { root, path: path || "/" };
        throw new CfsError("BUSY", `another program has just replaced ${spelled(path)}; nothing was restored`);
      });
      if (unflushed.length > 0)
        notes.push(`${counted(unflushed.length, "mount")} did not answer; the snapshot ${name} lacks changes that were not sent`);
    }
    await book.change(this.#id, { undoSnapshot: name, notes });
  }

  /** The process ends at its next entry, or is killed if it waits for something. */
  stop(): void {
    if (this.#whyEnded !== null) return;
    this.#whyEnded = new CfsError("IO", "it was stopped");
    const cancel = this.#parts.clock.after(stopWaitMs, () => this.#child.kill("it did not stop"));
    Promise.allSettled([this.#child.calls.stop(), this.#child.ended]).then(cancel, cancel);
  }

  /** For the end of its coordinator. Another run can complete the work. */
  kill(why: string): void {
    this.#whyEnded ??= new CfsError("AGAIN", why);
    this.#child.kill(why);
  }
}
