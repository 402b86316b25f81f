/**
 * The composition root of `cfs repair --force-quorum`: makes a cluster of the survivors, with this
 * node as the only voter at first (docs/adr/0064-rescue.md).
 *
 * Invariants: before the yes, only scratch files are written. After it, this node does not start
 * until all survivors have their new metadata, and the same command goes on after a kill.
 */
import { CfsError, wallMs } from "@cfs/core";
import { superblockKey, trustKey } from "@cfs/namespace";
import { fromNodeError } from "@cfs/storage/remains";
import { beginPhase } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import { addToHistory } from "../insight/history-files.ts";
import type { ServerOptions } from "../main.ts";
import { noFindings } from "../remains/finding.ts";
import type { Finding } from "../remains/finding.ts";
import { loadBucketShards } from "./bucket-shards.ts";
import { replaceAuthority, revokeOthers } from "./members.ts";
import { findOthers, orderOthers } from "./others.ts";
import { OwnSurvivor } from "./own-survivor.ts";
import type { Decision } from "./own-survivor.ts";
import { draftRepair, riskText } from "./plan.ts";
import type { RepairPlan } from "./plan.ts";
import { replaceMetadata } from "./replace.ts";
import { base64 } from "./survivor-calls.ts";

export { newProgress } from "@cfs/tier/recovery";
export { assist } from "./assist.ts";
export { riskText } from "./plan.ts";
export type { RepairPlan } from "./plan.ts";

export interface ForceOptions {
  readonly server: ServerOptions;
  /** HOST:PORT of survivors that must take part. */
  readonly named: readonly string[];
  readonly usesBucket: boolean;
  /** Goes on although the survivors are a majority, or one of them is gone after the yes. */
  readonly isForced: boolean;
  readonly onFinding: (finding: Finding) => void;
  /** Comes after all findings. False changes nothing. `isResumed`: the yes was given before. */
  readonly approve: (plan: RepairPlan, isResumed: boolean) => Promise<boolean>;
}

export interface RepairReport extends RepairPlan {
  readonly isRepaired: boolean;
  readonly isResumed: boolean;
}

export async function forceQuorum(options: ForceOptions, job: Job): Promise<RepairReport> {
  try {
    await using own = await OwnSurvivor.open(options.server);
    const isResumed = own.decision !== null;
    const { plan, decision } = own.decision === null ? await prepare(own, options, job) : await resume(own.decision, options);
    if (decision === null) return { ...plan, isRepaired: false, isResumed };
    beginPhase(job, "replace", 0);
    await own.decide(decision);
    await orderOthers(own, decision, isResumed && options.isForced ? (reason) => options.onFinding({ kind: "note", reason }) : null);
    await replaceMetadata(own, decision.order);
    await recordRisk(own, plan, decision);
    await own.decide(null);
    return { ...plan, isRepaired: true, isResumed };
  } catch (reason) {
    throw reason instanceof Error && "syscall" in reason ? fromNodeError(reason, "repair the drives") : reason;
  }
}

/** A repeated command makes the same id, so the history has the event once. */
function recordRisk({ paths, parts }: OwnSurvivor, plan: RepairPlan, { order: { timeMs, leader } }: Decision): Promise<void> {
  const text = `a forced repair has made a cluster of the survivors; ${riskText(plan)}`;
  const event = { id: `forced-${leader}-${timeMs}`, timeMs, kind: "writes-at-risk", subject: "forced repair", text, node: leader };
  return addToHistory(paths, parts.keys, { ...event, level: "warning", phase: "moment" });
}

interface Outcome {
  readonly plan: RepairPlan;
  readonly decision: Decision | null;
}

async function resume(decision: Decision, { approve }: ForceOptions): Promise<Outcome> {
  const { plan, order } = decision;
  if (plan === null)
    throw new CfsError("BUSY", `this server belongs to the repair of server ${order.leader}`, {
      details: { next: "add --assist here, and repeat the command there" },
    });
  return { plan, decision: (await approve(plan, true)) ? decision : null };
}

async function prepare(own: OwnSurvivor, options: ForceOptions, job: Job): Promise<Outcome> {
  await using stack = new AsyncDisposableStack();
  const { clock, io } = own.parts;
  const counts = noFindings();
  const report = (finding: Finding): void => {
    counts[finding.kind]++;
    options.onFinding(finding);
  };
  beginPhase(job, "survivors", 0);
  const inventory = await own.inventory((reason) => report({ kind: "note", reason }));
  const others = await findOthers(own, inventory.greeting, options.named, stack);
  const survivors = [{ ...inventory, address: null }, ...others];
  const store = await own.openStore("new", stack);
  const { first, term, indexes, ...draft } = await draftRepair({
    ...options,
    store,
    survivors,
    job,
    report,
    loadBucket: options.usesBucket ? (settings) => loadBucketShards(own, settings, job, stack) : null,
  });
  const plan = { ...draft.plan, counts };
  if (!(await options.approve(plan, false))) return { plan, decision: null };
  // The question may have been open for hours.
  const [before, now] = [others, await findOthers(own, inventory.greeting, options.named, stack)].map((list) =>
    JSON.stringify(list.map(({ greeting }) => greeting)),
  );
  if (before !== now)
    throw new CfsError("AGAIN", "the survivors have changed meanwhile, so nothing was done", { details: { next: "repeat the command" } });
  job.signal.throwIfAborted();
  revokeOthers(first.state, survivors, clock.wallTime().sec);
  const secrets = plan.hasNewAuthority ? await replaceAuthority(own, first.state, survivors) : null;
  await first.save();
  await store.flush({ sync: true });
  await io.syncDirectory(own.workPath);
  await io.syncDirectory(`${own.workPath}/..`);
  const tables = [superblockKey, trustKey].map((key) => [key, base64(first.space.get(key) as Uint8Array)] as const);
  const order = { timeMs: wallMs(clock), leader: own.drives.node, term, indexes, tables, secrets: secrets?.get(own.drives.node) ?? null };
  const waiting = others.map(({ greeting: { node, nodeId }, address }) => ({
    node,
    nodeId,
    address: address ?? "",
    secrets: secrets?.get(node) ?? null,
  }));
  return { plan, decision: { order, plan, waiting } };
}
