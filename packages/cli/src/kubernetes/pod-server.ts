/**
 * The life of a server in a pod: it makes or joins the cluster, keeps the objects of Kubernetes and
 * the trust in its service accounts current, and hands its work over before it stops.
 *
 * Invariant: a container that restarts in its pod needs no answer from Kubernetes.
 */
import { createHash } from "node:crypto";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import { belongToCluster, CredentialStore, holdFileSystem, parseToken } from "@cfs/trust";
import { z } from "zod";
import { withAdmin } from "../admin/admin-client.ts";
import { runServerStart } from "../commands/server.ts";
import { passingErrors } from "../output/follow-work.ts";
import { Ui } from "../output/output.ts";
import { trustAccounts } from "./account-trust.ts";
import { chooseFirstStart } from "./first-start.ts";
import { keepTrying, type Pod, type RunningPod } from "./pod.ts";
import { comeBack, prepareStop, revokeEarlierPods } from "./restarts.ts";

export interface Placement {
  readonly nodeName: string;
  /** The label of nodes that names their zone. */
  readonly zoneLabel?: string | undefined;
  readonly stopWaitMs: number;
}

const upkeepMs = 60_000;
const joinAgainMs = 3_000;
const labelChars = 64;
const nodeShape = z.object({ metadata: z.object({ labels: z.record(z.string(), z.string()).optional() }) });

/** The name of a node can be longer than the value of a label. */
function hostLabel(nodeName: string): string {
  if (nodeName.length <= labelChars) return `host=${nodeName}`;
  return `host=${nodeName.slice(0, labelChars - 9)}-${createHash("sha256").update(nodeName).digest("hex").slice(0, 8)}`;
}

/** A server that started without its zone would move data, so it waits for the answer. */
async function labelsOf({ api, logger }: Pod, home: string, { nodeName, zoneLabel }: Placement, signal: AbortSignal): Promise<string[]> {
  const path = join(home, "zone");
  if (zoneLabel === undefined) return [hostLabel(nodeName)];
  if (!existsSync(path)) {
    const node = await keepTrying(logger, signal, "for the zone of this node", () => api.get(`/api/v1/nodes/${nodeName}`, nodeShape));
    writeFileSync(`${path}.new`, new Map(Object.entries(node?.metadata.labels ?? {})).get(zoneLabel) ?? "");
    renameSync(`${path}.new`, path);
  }
  const zone = readFileSync(path, "utf8");
  return [hostLabel(nodeName), ...(zone === "" ? [] : [`zone=${zone}`])];
}

/**
 * A pod never wipes. Its values hold for each later start too, and a directory that is not mounted
 * looks like a new one.
 */
async function mustHaveEmptyDevices({ devices }: ServerOptions): Promise<void> {
  for (const [folder, wish] of devices ?? []) {
    await (await import("@cfs/server")).checkDevice(folder, wish).catch((reason: unknown) => {
      if (!(reason instanceof CfsError) || reason.code !== "NOT_EMPTY") throw reason;
      throw new CfsError("NOT_EMPTY", `${reason.text}; give the pod the directory of that drive back, or an empty volume as its device`);
    });
  }
}

async function startOptions(pod: Pod, options: ServerOptions, signal: AbortSignal): Promise<ServerOptions> {
  const { objects, logger, state } = pod;
  const withSecret = (): ServerOptions => ({ ...options, authoritySecret: objects.hasSecret ? objects.secretPath : null });
  if (belongToCluster(options.data)) {
    if (!objects.hasSecret) await keepTrying(logger, signal, "for the secret of the authority", () => objects.followSecret());
    if (!objects.hasSecret)
      logger.error(`the Secret ${objects.name} is gone, so this server issues no certificates`, {
        next: "restore it, and delete this pod",
      });
    return withSecret();
  }
  // Before the pod says that it is empty, because that lets the first pod make a new cluster.
  if (!holdFileSystem(options.data)) await keepTrying(logger, signal, "for empty devices", () => mustHaveEmptyDevices(options));
  state.isEmpty = !holdFileSystem(options.data);
  const first = await keepTrying(logger, signal, "to make or join the cluster", () => chooseFirstStart(pod, signal));
  state.isEmpty = false;
  if (first.kind === "init") return { ...withSecret(), isInit: true };
  return { ...withSecret(), join: { seeds: first.seeds, token: parseToken(first.token) } };
}

async function keepUp(pod: Pod, home: string, signal: AbortSignal): Promise<never> {
  const { logger, local, objects } = pod;
  let trusted = "";
  for (let isFirst = true; ; isFirst = false) {
    await keepTrying(logger, signal, "to publish the cluster", async () => {
      await objects.followSecret();
      await withAdmin(local, { signal }, async (admin) => {
        // First, because whoever sees the fingerprint tries to enrol.
        trusted = await trustAccounts(pod, admin, trusted);
        const [{ clusterId }, { authorities }] = await Promise.all([admin.status(), admin.authorityList()]);
        await objects.publish({ clusterId, authority: authorities.map(({ fingerprint }) => fingerprint).join() });
        const own = new CredentialStore(home).load(clusterId);
        if (own === null) throw new CfsError("AGAIN", "the server has not given its user a certificate yet");
        if (isFirst) await revokeEarlierPods(admin, own.id);
      });
    });
    await delay(upkeepMs, undefined, { signal });
  }
}

/** Runs beside the server until `signal` aborts, and then hands its work over. */
async function accompany(pod: RunningPod, home: string, { stopWaitMs }: Placement, signal: AbortSignal, ended: AbortSignal): Promise<void> {
  const { logger, state } = pod;
  const running = AbortSignal.any([signal, ended]);
  const becomeReady = async (): Promise<void> => {
    await comeBack(pod, running);
    state.isReady = true;
    logger.info("this pod is ready");
  };
  const untilStop = (reason: unknown): void => {
    if (!running.aborted) throw reason;
  };
  await Promise.all([keepUp(pod, home, running).catch(untilStop), becomeReady().catch(untilStop)]);
  state.isReady = false;
  if (!ended.aborted) await prepareStop(pod, stopWaitMs, ended);
}

/** Resolves with false if a join has failed for a reason that may pass. */
async function runOnce(pod: Pod, options: ServerOptions, placement: Placement, ui: Ui): Promise<boolean> {
  const [stop, ended, running] = [new AbortController(), new AbortController(), Promise.withResolvers<number>()];
  // The first server would print tokens, and many people may read the log of a pod.
  const stdout = { write: (): void => undefined, isTerminal: false, columns: 80 };
  const quiet = new Ui({ stdout, stderr: ui.stderr, env: {}, signal: stop.signal, nowMs: ui.nowMs });
  const server = runServerStart(options, quiet, { onRunning: running.resolve }).finally(() => ended.abort());
  try {
    await Promise.race([running.promise, server]);
  } catch (reason) {
    if (options.join === null || !(reason instanceof CfsError) || !passingErrors.has(reason.code)) throw reason;
    pod.logger.warn("this server has not joined, and tries again", { reason: reason.message });
    return false;
  }
  const own = { ...pod, node: await running.promise };
  await Promise.all([server, accompany(own, options.home, placement, ui.signal, ended.signal).finally(() => stop.abort())]);
  return true;
}

export async function runPodServer(pod: Pod, given: ServerOptions, placement: Placement, ui: Ui): Promise<void> {
  const { signal } = ui;
  const own = await labelsOf(pod, given.home, placement, signal);
  const isGiven = (label: string): boolean => given.labels.some((other) => other.split("=")[0] === label.split("=")[0]);
  const options = { ...given, labels: [...given.labels, ...own.filter((label) => !isGiven(label))] };
  while (!(await runOnce(pod, await startOptions(pod, options, signal), placement, ui))) await delay(joinAgainMs, undefined, { signal });
}
