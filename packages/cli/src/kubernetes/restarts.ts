/** Maintenance around each restart of a pod, and when the next pod may go. */
import { hostname } from "node:os";
import type { Verdict } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { type AdminClient, withAdmin } from "../admin/admin-client.ts";
import { keepTrying, type RunningPod, wantedPods } from "./pod.ts";

/** A cluster of fewer servers can spare none. */
const serversForSpare = 3;
/** Work that would give the cluster a spare server again, or a cause for which it lacks one. */
const unsettled: ReadonlySet<string> = new Set([
  "server-down",
  "server-maintenance",
  "server-behind",
  "server-silent",
  "server-loses-packets",
  "data-degraded",
  "healing",
  "not-checked",
]);
/** A server that was needed stays at least so long, which covers the next question. */
const neededMs = 30_000;

type Servers = Awaited<ReturnType<AdminClient["nodeList"]>>["nodes"];

async function servers(admin: AdminClient, node: number): Promise<{ readonly all: Servers; readonly own: Servers[number] }> {
  const { nodes } = await admin.nodeList();
  const own = nodes.find((one) => one.number === node);
  if (own === undefined) throw new CfsError("AGAIN", "the cluster does not list this server yet");
  return { all: nodes, own };
}

/** Null if the next pod may go. Some clusters never have a spare server, and need updates too. */
function whyUnready({ isServing, mayFail, reasons }: Verdict): string | null {
  if (!isServing) return reasons[0]?.text ?? "no server serves";
  const cause = reasons.find(({ code }) => unsettled.has(code));
  return (mayFail?.servers ?? 0) > 0 ? null : (cause?.text ?? null);
}

/** Ends the maintenance of this server, and waits until the cluster has got over its absence. */
export async function comeBack(pod: RunningPod, signal: AbortSignal): Promise<void> {
  const { logger, local, node } = pod;
  await keepTrying(logger, signal, "for the cluster", () =>
    withAdmin(local, { signal }, async (admin) => {
      const { all, own } = await servers(admin, node);
      if (own.state !== "NODE_UP") throw new CfsError("AGAIN", "the others do not reach this server yet");
      // Always, because the table of this server may be behind.
      await admin.maintenanceStop({ number: own.number });
      for (const { number } of all.filter((one) => one.address === own.address && one.number !== own.number))
        logger.warn("this pod had other drives before", { next: `if they are lost: cfs admin node remove ${number}` });
    }),
  );
  await keepTrying(logger, signal, "until another server may stop", async () => {
    const why = whyUnready((await withAdmin(local, { signal }, (admin) => admin.health())).verdict);
    if (why !== null) throw new CfsError("AGAIN", why);
  });
}

/** Each pod gets a new certificate for `cfs admin`. Old ones would hold up a new authority. */
export async function revokeEarlierPods(admin: AdminClient, ownId: string): Promise<void> {
  const name = `${hostname()} (user of the server)`;
  const named = (await admin.enrolmentList()).enrolments.filter((one) => one.name === name && one.revoked === 0);
  for (const { id } of named) if (id !== ownId) await admin.enrolmentRevoke({ id });
}

/**
 * After a refused maintenance: whether a stop would harm a cluster that still serves, and waiting
 * can change that. An update of a StatefulSet deletes a pod also while a lower one is down.
 */
async function isNeeded(pod: RunningPod, admin: AdminClient): Promise<boolean> {
  const { isServing, reasons } = (await admin.health()).verdict;
  if (!isServing || !reasons.some(({ code }) => unsettled.has(code))) return false;
  // All servers are to stop when no pod is wanted. helm uninstall also deletes their account.
  return wantedPods(pod).then(
    (count) => (count ?? 0) > 0,
    (reason: unknown) => CfsError.from(reason).code !== "ACCESS_DENIED",
  );
}

/** Repeats `work` until it succeeds. Throws when the wait is over. */
type Ask = <T>(what: string, work: (admin: AdminClient) => Promise<T>) => Promise<T>;

function askOwnServer({ logger, local }: RunningPod, signal: AbortSignal): Ask {
  return (what, work) => keepTrying(logger, signal, what, () => withAdmin(local, { signal }, work));
}

/** `onNeeded` is called again and again while the cluster cannot do without this server. */
async function handOver(pod: RunningPod, ask: Ask, onNeeded: () => void): Promise<void> {
  const { logger, node, maintenanceMs } = pod;
  const number = await ask("for maintenance", async (admin) => {
    const { all, own } = await servers(admin, node);
    if (all.length < serversForSpare) return null;
    const durationSec = Math.ceil(maintenanceMs / 1000);
    // An administrator may have asked for longer.
    if (own.maintenanceUntilSec < Date.now() / 1000 + durationSec)
      await admin.maintenanceStart({ number: own.number, others: [], durationSec, force: false }).catch(async (reason: unknown) => {
        if (await isNeeded(pod, admin)) onNeeded();
        throw reason;
      });
    return own.number;
  });
  if (number === null) return;
  await ask("for the hand-over", async (admin) => {
    const isLeading = (await admin.maintenanceList()).servers.some((one) => one.number === number && one.leads > 0);
    if (isLeading) throw new CfsError("AGAIN", "this server still serves shards");
  });
  logger.info("this server is in maintenance, and has handed its work over");
}

/** Resolves when the server may stop. While it is needed, only the kubelet ends this wait. */
export async function prepareStop(
  pod: RunningPod,
  waitMs: number,
  ended: AbortSignal,
  asker: typeof askOwnServer = askOwnServer,
): Promise<void> {
  const patience = new AbortController();
  let limit = setTimeout(() => patience.abort(), waitMs);
  let isLogged = false;
  const stay = (): void => {
    clearTimeout(limit);
    limit = setTimeout(() => patience.abort(), Math.max(waitMs, neededMs));
    const next = "see: cfs admin status; to stop it anyway: kubectl delete pod NAME --grace-period=1";
    if (!isLogged) pod.logger.warn("this server goes on until the cluster can do without it", { next });
    isLogged = true;
  };
  try {
    await handOver(pod, asker(pod, AbortSignal.any([ended, patience.signal])), stay);
  } catch (reason) {
    if (!patience.signal.aborted && !ended.aborted) throw reason;
    pod.logger.warn("this server stops without a hand-over, so programs may wait", { waitedMs: waitMs });
  } finally {
    clearTimeout(limit);
  }
}
