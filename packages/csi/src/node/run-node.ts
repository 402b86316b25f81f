/** `cfs csi node`: its parts in the order of their start, and how it leaves. */
import { once } from "node:events";
import { closeSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { SteadyClock, systemClock } from "@cfs/core";
import type { MountOptions } from "@cfs/mount";
import { becomeIoFlusher } from "@cfs/native";
import { type CsiServerOptions, serveCsi } from "../csi-server.ts";
import { KeeperLink } from "./keeper-link.ts";
import { NodeMounts } from "./node-mounts.ts";
import { nodeService, NodeVolumes } from "./node-service.ts";
import { openStateDirectory, takeRole } from "./state-directory.ts";
import { Targets } from "./targets.ts";

export interface NodeOptions extends Pick<CsiServerOptions, "socketPath" | "http" | "logger"> {
  readonly nodeId: string;
  readonly stateDirectory: string;
  readonly mount: Pick<MountOptions, "server" | "home" | "logLevel" | "cache" | "hasWriteBehind">;
  /** After `signal`, it waits so long for a keeper. */
  readonly keeperWaitMs: number;
  /** Asks it to leave. */
  readonly signal: AbortSignal;
  readonly onReady: () => void;
}

const lookMs = 100;
const unmountMs = 10_000;

function mountOptions({ mount, nodeId }: NodeOptions, mountpoint: string): MountOptions {
  return {
    ...mount,
    mountpoint,
    host: nodeId,
    readOnly: false,
    allowOther: true,
    allowDevices: false,
    allowSetId: false,
    flags: [],
    cacheMode: "writethrough",
    hasDirectWrites: true,
    hasSupervisor: true,
    uid: null,
    gid: null,
    logFile: null,
    http: null,
  };
}

export async function runNode(options: NodeOptions): Promise<void> {
  const { logger, signal } = options;
  const stopped = signal.aborted ? Promise.resolve(null) : once(signal, "abort").then(() => null);
  const state = openStateDirectory(options.stateDirectory);
  const lockFd = await takeRole(state, "node", logger, signal);
  if (lockFd === null) return;
  await using stack = new AsyncDisposableStack();
  stack.adopt(lockFd, closeSync);
  // Workers inherit it. One that waited for a loop device to free memory would wait for itself.
  if (!becomeIoFlusher()) logger.warn("without CAP_SYS_RESOURCE, block volumes can hang when this machine lacks memory");
  const keeper = stack.use(new KeeperLink(state.keeperSocket, logger));
  // In the same turn as the signal, so that no keeper is let go after it.
  signal.addEventListener("abort", () => (keeper.isLeaving = true), { once: true });
  const inherited = await Promise.race([stopped, keeper.inherited]);
  if (inherited === null) return;
  const mounts = stack.use(new NodeMounts({ keeper, logger, lockFd, options: mountOptions(options, state.mountpoint) }, inherited));
  const targets = new Targets(state.folder);
  const volumes = stack.use(new NodeVolumes(mounts, targets, options.nodeId, state.folder, logger));
  const server = stack.use(await serveCsi({ ...options, services: { node: nodeService(options.nodeId, volumes, mounts.firstMounted) } }));
  server.metrics.gauge("cfs_csi_keeper_holds", "1 if a keeper holds the mount of this node", () => Number(keeper.isHeld));
  options.onReady();
  await stopped;

  using clock = new SteadyClock(systemClock());
  const until = async (endMs: number, isDone: () => boolean | Promise<boolean>): Promise<boolean> => {
    for (; clock.monotonicMs() < endMs; await delay(lookMs)) if (await isDone()) return true;
    return isDone();
  };
  targets.readTable();
  if (!keeper.isHeld && volumes.isAnyPublished) logger.info("the node leaves when a keeper has the mounts");
  // It serves meanwhile, so that the kubelet can still unpublish.
  await until(options.keeperWaitMs, () => keeper.isHeld || !volumes.isAnyPublished);
  await server[Symbol.asyncDispose]();
  await Promise.all([volumes[Symbol.asyncDispose](), mounts.settle()]);
  mounts.need(true);
  const isSent = async (): Promise<boolean> => mounts.current === null || (await mounts.status())?.undurableCommands === 0;
  if (!volumes.isAnyPublished && (await until(clock.monotonicMs() + unmountMs, isSent))) {
    await mounts.unmount();
    mounts.need(false);
    await until(clock.monotonicMs() + unmountMs, () => mounts.count === 0);
  } else if (!(await until(options.keeperWaitMs, () => mounts.count === 0 || keeper.isHeld)))
    logger.error("no keeper has come, so the mount ends; pods that use its volumes must be restarted");
}
