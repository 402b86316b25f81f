/**
 * Decides when work may begin on this node. A flow is the work of one
 * connection, or the background work. Its jobs begin in their order.
 *
 * Limits count what begins. Weights divide what is under way: drives and logs serve in the order
 * of arrival, so a share of their queues is a share of their work.
 * Invariants: a job within its limits and its share never waits for another flow. Urgent jobs are
 * charged like others, and their debt is bounded, so urgency is no way round a limit.
 */
import { CfsError, Fifo, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { RateAccount } from "./rate-account.ts";
import type { Cost } from "./rate-account.ts";
import { isClientKey, isLimited, weightDefault } from "./rate-rules.ts";
import type { RateBalance, RateRule, RateUse } from "./rate-rules.ts";

export interface Job extends Cost {
  /** What it adds to the work under way; 0 for a job that may wait for other mounts. */
  readonly loadBytes: number;
  /** Its latency counts for the target. */
  readonly isTimed: boolean;
  /** A job with load must call `done` once. */
  begin(done: () => void): void;
}

export interface RateSchedulerParts {
  /** The nodes that serve. */
  readonly nodeCount: number;
  /** Calls `RateBook.settle` on the coordinator. */
  readonly settle: (uses: readonly RateUse[]) => Promise<readonly RateBalance[]>;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly logger: Pick<Logger, "debug" | "warn">;
}

interface WaitingJob {
  readonly job: Job;
  readonly sinceMs: number;
}

export class Flow {
  /** Of its rules, the widest first. */
  readonly keys: readonly string[];
  readonly jobs: Fifo<WaitingJob> = new Fifo();
  accounts: readonly RateAccount[] = [];
  /** So many of the first jobs are urgent. */
  urgentCount = 0;
  /** The most that its mount has under way. */
  backlog: Cost = { bytes: 0, operations: 0 };
  loadBytes = 0;
  /** Since when its first job waits for a limit; null while it does not. */
  heldSinceMs: number | null = null;
  /** The end of the last such wait. Latency counts from there. */
  freedMs: number = Number.NEGATIVE_INFINITY;
  /** Hears that its rules, or the number of mounts that share them, may have changed. */
  onNews: () => void = () => undefined;

  constructor(keys: readonly string[]) {
    this.keys = keys;
  }

  get isLimited(): boolean {
    return this.accounts.some(({ rule }) => isLimited(rule));
  }
}

/** With so much under way a node is busy, and weights count. */
export const busyBytes: number = 32 << 20;
/** The load of a read or a command beside its bytes. So 1,024 small ones make a node busy. */
export const operationLoadBytes: number = 32 << 10;
/** A flow with nothing under way waits at most so long for slow work of its own party. */
const patienceMs = 100;
/** A party keeps its share for so long after its last job. */
const activeMs = 1_000;
const roundMs = 100;
const unset = { bytesPerSecond: 0, operationsPerSecond: 0, weight: 0, latencyTargetMs: 0 };

function weightOf({ rule }: RateAccount): number {
  return rule.weight || weightDefault;
}

export class RateScheduler {
  readonly #parts: RateSchedulerParts;
  #rules: ReadonlyMap<string, RateRule> = new Map();
  /** Only of rules that a flow has had. */
  readonly #accounts = new Map<string, RateAccount>();
  /** The party of all flows without a tenant or a weight. */
  readonly #rest: RateAccount;
  readonly #flows = new Set<Flow>();
  /** Those with jobs, in the order of their next turn. */
  readonly #waiting = new Set<Flow>();
  /** The parties that divide the node, each with the time of its last job. */
  readonly #parties = new Map<RateAccount, number>();
  /** Those that may have something to report. */
  readonly #used = new Set<RateAccount>();
  readonly #rounds: Periodic;
  #weightSum = 0;
  #loadBytes = 0;
  #timer: { readonly atMs: number; readonly cancel: () => void } | null = null;
  #isPumping = false;
  #waitsForLoad = false;
  #isReporting = false;

  constructor(parts: RateSchedulerParts) {
    this.#parts = parts;
    this.#rest = new RateAccount({ key: "", ...unset }, 1, 0);
    this.#rounds = new Periodic(parts, { intervalMs: roundMs, failure: "reporting rates failed" }, () => this.#round());
  }

  /** Without a rule nobody needs to ask. */
  get isOn(): boolean {
    return this.#rules.size > 0;
  }

  setRules(rules: readonly RateRule[]): void {
    const { clock, nodeCount } = this.#parts;
    this.#rules = new Map(rules.map((rule) => [rule.key, rule]));
    for (const [key, account] of this.#accounts) {
      account.change(this.#rules.get(key) ?? { key, ...unset }, nodeCount, clock.monotonicMs());
      if (!this.#rules.has(key)) this.#accounts.delete(key);
    }
    this.#sumWeights();
    for (const flow of this.#flows) this.#bind(flow);
    for (const flow of this.#flows) flow.onNews();
    this.#pump();
  }

  open(keys: readonly string[]): Flow {
    const flow = new Flow(keys);
    this.#flows.add(flow);
    this.#bind(flow);
    return flow;
  }

  #bind(flow: Flow): void {
    const { clock, nodeCount } = this.#parts;
    flow.accounts = flow.keys.flatMap((key) => {
      const rule = this.#rules.get(key);
      if (rule === undefined) return [];
      if (!this.#accounts.has(key)) this.#accounts.set(key, new RateAccount(rule, nodeCount, clock.monotonicMs()));
      return this.#accounts.get(key) ?? [];
    });
  }

  /** The jobs that wait never begin. */
  end(flow: Flow): void {
    this.#flows.delete(flow);
    this.#waiting.delete(flow);
    flow.jobs.takeAll();
  }

  /** A client without a weight of its own is a part of its tenant, or of the rest. */
  #partyOf({ accounts }: Flow): RateAccount {
    return accounts.findLast(({ rule }) => rule.weight > 0 || !isClientKey(rule.key)) ?? this.#rest;
  }

  /** The flow is at work, in a way that this node does not see. */
  noteActive(flow: Flow): void {
    const party = this.#partyOf(flow);
    if (!this.#parties.has(party)) this.#weightSum += weightOf(party);
    this.#parties.set(party, this.#parts.clock.monotonicMs());
    this.#rounds.start();
  }

  /** A party with a higher weight works on this node. */
  isOutweighed(flow: Flow): boolean {
    const weight = weightOf(this.#partyOf(flow));
    return [...this.#parties.keys()].some((party) => weightOf(party) > weight);
  }

  add(flow: Flow, job: Job): void {
    flow.jobs.push({ job, sinceMs: this.#parts.clock.monotonicMs() });
    this.noteActive(flow);
    if (flow.jobs.length > 1) return;
    const nowMs = this.#parts.clock.monotonicMs();
    // A flow that sends one job at a time must not take what its neighbours have waited for.
    const hasTurn = !flow.accounts.some(({ isHungry }) => isHungry) || this.#waiting.size === 0;
    this.#waiting.add(flow);
    if (!hasTurn) this.#pump();
    else if (!this.#isPumping) this.#turn(flow, nowMs);
  }

  /** Somebody waits for the jobs that the flow has now. */
  hurry(flow: Flow): void {
    flow.urgentCount = flow.jobs.length;
    if (flow.urgentCount > 0) this.#pump();
  }

  /** One job of each flow in turn. A flow that had its turn comes again at the end of the set. */
  #pump(): void {
    if (this.#isPumping) return;
    [this.#isPumping, this.#waitsForLoad] = [true, false];
    const nowMs = this.#parts.clock.monotonicMs();
    for (const flow of this.#waiting) this.#turn(flow, nowMs);
    this.#isPumping = false;
  }

  #turn(flow: Flow, nowMs: number): void {
    const { job, sinceMs } = flow.jobs.first as WaitingJob;
    const waitMs = this.#limitWaitMs(flow, job, nowMs) || this.#shareWaitMs(flow, job, nowMs - Math.max(sinceMs, flow.freedMs));
    if (waitMs > 0) return this.#wakeAt(nowMs + Math.ceil(Math.min(waitMs, roundMs)), nowMs);
    flow.jobs.shift();
    flow.urgentCount = Math.max(0, flow.urgentCount - 1);
    this.#waiting.delete(flow);
    if (flow.jobs.length > 0) this.#waiting.add(flow);
    this.#begin(flow, job, Math.max(sinceMs, flow.freedMs), nowMs);
  }

  #limitWaitMs(flow: Flow, job: Job, nowMs: number): number {
    let [waitMs, isNews] = [0, false];
    for (const account of flow.accounts) {
      const ownMs = account.waitMs(job, flow.urgentCount > 0 ? flow.backlog : null, nowMs);
      waitMs = Math.max(waitMs, ownMs);
      isNews ||= ownMs > 0 && account.isGuessing;
      account.isHungry ||= ownMs > 0;
      if (flow.heldSinceMs !== null) account.counts.heldMs += nowMs - flow.heldSinceMs;
      this.#used.add(account);
    }
    if (flow.heldSinceMs !== null) flow.freedMs = nowMs;
    flow.heldSinceMs = waitMs > 0 ? nowMs : null;
    // The first share is a guess, and the true one may be much larger.
    if (isNews) this.#report(false);
    return waitMs;
  }

  #shareWaitMs(flow: Flow, job: Job, waitedMs: number): number {
    if (job.loadBytes === 0 || flow.urgentCount > 0 || this.#loadBytes < busyBytes || this.#parties.size < 2) return 0;
    const party = this.#partyOf(flow);
    if (party.loadBytes < (busyBytes * weightOf(party)) / this.#weightSum) return 0;
    this.#waitsForLoad = true;
    return flow.loadBytes > 0 ? roundMs : Math.max(0, patienceMs - waitedMs);
  }

  #begin(flow: Flow, job: Job, sinceMs: number, nowMs: number): void {
    const [party, { accounts }] = [this.#partyOf(flow), flow];
    for (const account of accounts) account.spend(job, flow, nowMs);
    const addLoad = (bytes: number): void => {
      flow.loadBytes += bytes;
      party.loadBytes += bytes;
      this.#loadBytes += bytes;
    };
    addLoad(job.loadBytes);
    job.begin(() => {
      const endMs = this.#parts.clock.monotonicMs();
      addLoad(-job.loadBytes);
      for (const account of job.isTimed && this.#flows.has(flow) ? accounts : []) {
        account.observe(endMs - sinceMs);
        this.#used.add(account);
      }
      // Not at once: whoever has ended this job is in the middle of something.
      if (this.#waitsForLoad) this.#wakeAt(endMs, endMs);
    });
  }

  #wakeAt(atMs: number, nowMs: number): void {
    if (this.#timer !== null && this.#timer.atMs <= atMs) return;
    this.#timer?.cancel();
    const cancel = this.#parts.clock.after(atMs - nowMs, () => {
      this.#timer = null;
      this.#pump();
    });
    this.#timer = { atMs, cancel };
  }

  #round(): void | "done" {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const flow of this.#waiting) this.noteActive(flow);
    for (const [party, atMs] of this.#parties) if (party.loadBytes === 0 && nowMs - atMs > activeMs) this.#parties.delete(party);
    this.#sumWeights();
    this.#report(true);
    if (this.#parties.size === 0 && this.#used.size === 0) return "done";
  }

  #sumWeights(): void {
    this.#weightSum = [...this.#parties.keys()].reduce((sum, party) => sum + weightOf(party), 0);
  }

  /** While the coordinator does not answer, this node goes on with the shares that it has. */
  #report(isRound: boolean): void {
    const { clock, settle, nodeCount, logger } = this.#parts;
    if (this.#isReporting) return;
    const uses: RateUse[] = [];
    for (const account of this.#used) {
      const use = account.takeUse(clock.monotonicMs());
      if (use !== null) uses.push(use);
      else if (isRound && this.#used.delete(account)) account.rest(nodeCount, clock.monotonicMs());
    }
    if (uses.length === 0) return;
    this.#isReporting = true;
    const take = (balances: readonly RateBalance[]): void => {
      for (const balance of balances) this.#accounts.get(balance.key)?.settled(balance, clock.monotonicMs());
      for (const flow of this.#flows) flow.onNews();
      this.#pump();
    };
    void settle(uses)
      .then(take, (reason: unknown) => logger.debug("rates were not reported", { reason: CfsError.from(reason).message }))
      .finally(() => (this.#isReporting = false));
  }

  /** Everything that waits begins. */
  close(): Promise<void> {
    this.setRules([]);
    this.#parties.clear();
    this.#pump();
    this.#timer?.cancel();
    return this.#rounds.close();
  }
}
