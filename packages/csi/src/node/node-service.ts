/**
 * The Node service of CSI.
 *
 * Invariant: whatever may need a server is asked over the call socket of the mount, with a time
 * limit. Only then does the kernel open the directory, which the worker has in its cache by now.
 */
import { closeSync } from "node:fs";
import { CfsError, Serial } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import { openBeneath } from "@cfs/native";
import type { FileSystemStatistics } from "@cfs/vfs";
import type * as csi from "../messages.ts";
import type { NodeService } from "../services.ts";
import { quoted, refusal, required } from "../status.ts";
import { parseVolumeId } from "../volume-id.ts";
import type { NodeMounts } from "./node-mounts.ts";
import { blockRefusal, publishOptions } from "./publish-options.ts";
import type { Published, Targets } from "./targets.ts";

const capabilities: readonly csi.NodeRpcType[] = ["GET_VOLUME_STATS", "VOLUME_CONDITION", "SINGLE_NODE_MULTI_WRITER", "VOLUME_MOUNT_GROUP"];
const publishMs = 20_000;
const statisticsMs = 5_000;
/** The kubelet ignores a condition that comes without any usage. */
const noUsage: readonly csi.VolumeUsage[] = [{ unit: "BYTES", total: 0, used: 0, available: 0 }];

function usageOf({ blockSizeBytes, blocks, blocksFree, blocksAvailable, files, filesFree }: FileSystemStatistics): csi.VolumeUsage[] {
  const bytes = (count: number): number => count * blockSizeBytes;
  return [
    { unit: "BYTES", total: bytes(blocks), used: bytes(blocks - blocksFree), available: bytes(blocksAvailable) },
    { unit: "INODES", total: files, used: files - filesFree, available: filesFree },
  ];
}

export class NodeVolumes {
  readonly #mounts: NodeMounts;
  readonly #targets: Targets;
  /** An open that waits takes a thread, and unpublishing needs another. */
  readonly #opens = new Serial();
  readonly #lastUsage = new WeakMap<Published, readonly csi.VolumeUsage[]>();

  constructor(mounts: NodeMounts, targets: Targets) {
    [this.#mounts, this.#targets] = [mounts, targets];
    mounts.need(this.isAnyPublished);
  }

  get isAnyPublished(): boolean {
    return this.#targets.some(({ device }) => this.#mounts.serves(device));
  }

  async publish(request: csi.NodePublishVolumeRequest, signal: AbortSignal): Promise<void> {
    required(request.volumeId, "volume id");
    const [target, { flags, gid }] = [this.#targets.resolve(request.targetPath), publishOptions(request)];
    const id = parseVolumeId(request.volumeId);
    if (id.kind === "block") throw blockRefusal();
    if (target === null) throw refusal("BUSY", `the parent of ${quoted(request.targetPath)} does not exist`, "the caller must make it");
    const found = this.#targets.at(target);
    if (found !== null && this.#mounts.serves(found.device)) {
      if (found.path === id.path && found.flags.join() === flags.join()) return;
      throw refusal("EXISTS", `${quoted(target)} shows ${quoted(found.path)} as ${found.flags.join() || "rw"}`, "unpublish that first");
    }
    const device = await this.#mounts.ensure();
    await this.#ask("directoryPrepare", { path: id.path, gid }, publishMs, signal);
    if (found !== null) await this.#targets.remove(target);
    const fd = await this.#opens.run(() => openBeneath(this.#mounts.mountpoint, id.names.join("/")));
    try {
      // The kubelet may have given up the pod meanwhile.
      signal.throwIfAborted();
      if (this.#mounts.current !== device) throw refusal("UNREACHABLE", "the mount of this node has just ended", "try again");
      this.#mounts.need(true);
      this.#targets.bind(fd, target, { path: id.path, device, flags });
    } finally {
      closeSync(fd);
    }
  }

  async unpublish({ volumeId, targetPath }: csi.NodeUnpublishVolumeRequest): Promise<void> {
    required(volumeId, "volume id");
    const target = this.#targets.resolve(targetPath);
    if (target !== null) await this.#targets.remove(target);
    this.#mounts.need(this.isAnyPublished);
  }

  async statistics({ volumeId, volumePath }: csi.NodeGetVolumeStatsRequest, signal: AbortSignal): Promise<csi.NodeGetVolumeStatsResponse> {
    required(volumeId, "volume id");
    const target = required(volumePath, "volume path").startsWith("/") ? this.#targets.resolve(volumePath) : null;
    const published = target === null ? null : this.#targets.at(target);
    if (published?.path !== volumeId)
      throw refusal("NOT_FOUND", `${quoted(volumeId)} is not published at ${quoted(volumePath)}`, "publish it first");
    const abnormal = (message: string): csi.NodeGetVolumeStatsResponse => ({
      usage: this.#lastUsage.get(published) ?? noUsage,
      volumeCondition: { abnormal: true, message },
    });
    if (!this.#mounts.serves(published.device)) return abnormal("the mount of this volume has ended; restart the pod");
    if (published.device !== this.#mounts.current) return abnormal("somebody has unmounted the mount of this node; restart the pod");
    try {
      const usage = usageOf(await this.#ask<FileSystemStatistics>("directorySpace", { path: volumeId }, statisticsMs, signal));
      this.#lastUsage.set(published, usage);
      return { usage, volumeCondition: { abnormal: false, message: "the servers answer" } };
    } catch (reason) {
      return abnormal(CfsError.from(reason).text);
    }
  }

  async #ask<Result>(method: string, args: object, timeoutMs: number, caller: AbortSignal): Promise<Result> {
    const next = "check the servers and the network: cfs status";
    const status = await this.#mounts.status();
    // Such a call would stay in the worker until the servers are back.
    if (status?.state === "waiting")
      throw refusal("UNREACHABLE", `the servers have been away for ${Math.round(status.waitingSeconds)} s: ${status.reason}`, next);
    if (status?.state === "closing") throw refusal("UNREACHABLE", `the mount of this node is ending: ${status.reason}`, next);
    const late = AbortSignal.timeout(timeoutMs);
    try {
      return await callMount<Result>(
        { mountpoint: this.#mounts.mountpoint, options: "" },
        { method, args },
        { signal: AbortSignal.any([caller, late]) },
      );
    } catch (reason) {
      if (late.aborted) throw refusal("UNREACHABLE", `the servers have not answered within ${timeoutMs / 1000} s`, next);
      if (CfsError.from(reason).code !== "NOT_SUPPORTED") throw reason;
      throw refusal("UNREACHABLE", "the mount of this node has no worker at present", "try again, or see the log of cfs csi node");
    }
  }
}

export function nodeService(nodeId: string, volumes: NodeVolumes): Partial<NodeService> {
  return {
    nodePublishVolume: (request, { signal }) => volumes.publish(request, signal).then(() => ({})),
    nodeUnpublishVolume: (request) => volumes.unpublish(request).then(() => ({})),
    nodeGetVolumeStats: (request, { signal }) => volumes.statistics(request, signal),
    nodeGetCapabilities: async () => ({ capabilities: capabilities.map((type) => ({ rpc: { type } })) }),
    nodeGetInfo: async () => ({ nodeId, maxVolumesPerNode: 0 }),
  };
}
