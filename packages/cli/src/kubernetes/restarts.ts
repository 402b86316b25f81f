/** Maintenance around each restart of a pod, and when the next pod may go. */
import { hostname } from "node:os";
import type { Verdict } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { type AdminClient, withAdmin } from "../admin/admin-client.ts";
import { keepTrying, type RunningPod } from "./pod.ts";

/** A cluster of fewer servers can spare none. */
const serversForSpare = 3;
/** Work that would give the cluster a spare server again, or a cause for which it lacks one. */
const unsettled: ReadonlySet<string> = new Set([
  "server-down",
  "server-maintenance",
  "server-behind",
  "data-degraded",
  "healing",
  "not-checked",
]);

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

/** Hands the work of this server over. Throws if `signal` aborts before that is done. */
export async function handOver({ logger, local, node, maintenanceMs }: RunningPod, signal: AbortSignal): Promise<void> {
  const ask = <T>(what: string, work: (admin: AdminClient) => Promise<T>): Promise<T> =>
    keepTrying(logger, signal, what, () => withAdmin(local, { signal }, work));
  const number = await ask("for maintenance", async (admin) => {
    const { all, own } = await servers(admin, node);
    if (all.length < serversForSpare) return null;
    const durationSec = Math.ceil(maintenanceMs / 1000);
    // An administrator may have asked for longer.
    if (own.maintenanceUntilSec < Date.now() / 1000 + durationSec)
      await admin.maintenanceStart({ number: own.number, others: [], durationSec, force: false });
    return own.number;
  });
  if (number === null) return;
  await ask("for the hand-over", async (admin) => {
    const isLeading = (await admin.maintenanceList()).servers.some((one) => one.number === number && one.leads > 0);
    if (isLeading) throw new CfsError("AGAIN", "this server still serves shards");
  });
  logger.info("this server is in maintenance, and has handed its work over");
}
