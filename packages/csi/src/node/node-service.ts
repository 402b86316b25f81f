/**
 * The Node service of CSI.
 *
 * Invariant: whatever may need a server is asked over the call socket of the mount, with a time
 * limit. Only then does the kernel open the path, which the worker has in its cache by now.
 */
import { closeSync, openSync } from "node:fs";
import { CfsError, Periodic, Serial, systemClock, waitAtMost } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import { openBeneath } from "@cfs/native";
import type { FileSystemStatistics } from "@cfs/vfs";
import type * as csi from "../generated/messages.ts";
import type { NodeService } from "../services.ts";
import { quoted, refusal, required } from "../status.ts";
import { blockPrefix, parseVolumeId } from "../volume-id.ts";
import { isAttached, LoopDevices, sizeBytesOf } from "./loop-devices.ts";
import type { LoopName } from "./loop-names.ts";
import type { NodeMounts } from "./node-mounts.ts";
import { OwnMarks } from "./own-marks.ts";
import { publishOptions } from "./publish-options.ts";
import { allowsManyTargets, TargetTerms } from "./target-terms.ts";
import type { Terms } from "./target-terms.ts";
import type { Published, Targets } from "./targets.ts";

const capabilities: readonly csi.NodeRpcType[] = [
  "GET_VOLUME_STATS",
  "EXPAND_VOLUME",
  "VOLUME_CONDITION",
  "SINGLE_NODE_MULTI_WRITER",
  "VOLUME_MOUNT_GROUP",
];
const clock = systemClock();
const openPathOnly = 0o1000_0000;
const sectorBytes = 512;
const sweepMs = 2_000;
/** Unpublishing waits so long for the end of a loop device, or of a writer mark. */
const detachMs = 1_000;
/** The controller should know a node that registers. But one must register without servers too. */
const firstMountMs = 10_000;
const publishMs = 20_000;
const statisticsMs = 5_000;
const usagesMax = 4096;
/** The kubelet ignores a condition that comes without any usage. */
const noUsage: readonly csi.VolumeUsage[] = [{ unit: "BYTES", total: 0, used: 0, available: 0 }];

interface ImageSpace {
  readonly sizeBytes: number;
  readonly allocatedBytes: number;
}

function idOf({ path, loop }: Published): string {
  return loop === null ? path : blockPrefix + path;
}

function imageUsage(total: number, { allocatedBytes }: ImageSpace): csi.VolumeUsage[] {
  const used = Math.min(allocatedBytes, total);
  return [{ unit: "BYTES", total, used, available: total - used }];
}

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
  readonly #terms: TargetTerms;
  readonly #loops: LoopDevices;
  readonly #marks: OwnMarks;
  readonly #sweeps: Periodic;
  /** An open that waits takes a thread, and unpublishing needs another. */
  readonly #opens = new Serial();
  /** By target. */
  readonly #lastUsage = new Map<string, readonly csi.VolumeUsage[]>();
  readonly #closing = new AbortController();

  constructor(mounts: NodeMounts, targets: Targets, nodeId: string, stateFolder: string, logger: Logger) {
    [this.#mounts, this.#targets] = [mounts, targets];
    this.#terms = new TargetTerms(stateFolder);
    this.#loops = new LoopDevices({ mounts, targets, logger }, stateFolder);
    const ask = (args: object, signal = this.#closing.signal): Promise<unknown> => this.#ask("directoryMark", args, publishMs, signal);
    this.#marks = new OwnMarks({ ask, targets, logger }, nodeId, stateFolder);
    this.#tellNeed();
    this.#sweeps = new Periodic({ clock, logger }, { intervalMs: sweepMs, failure: "the loop devices cannot be examined" }, () =>
      this.#sweep(),
    );
    this.#sweeps.start();
  }

  /** A loop device counts until it has written its cache and given up its image. */
  get isAnyPublished(): boolean {
    return this.#targets.some(({ device }) => this.#mounts.serves(device)) || this.#loops.isAnyInUse;
  }

  #tellNeed(): void {
    if (!this.#closing.signal.aborted) this.#mounts.need(this.isAnyPublished);
  }

  async #sweep(): Promise<void> {
    await waitAtMost(clock, detachMs, Promise.all([this.#loops.sweep(), this.#marks.sweep()]));
    this.#tellNeed();
  }

  /** A mount that this process has taken over may turn out to be aborted. The next one is tried. */
  async publish(request: csi.NodePublishVolumeRequest, signal: AbortSignal): Promise<void> {
    const device = this.#mounts.current;
    try {
      await this.#publish(request, signal);
    } catch (reason) {
      if (device === null || this.#mounts.serves(device)) throw reason;
      await this.#publish(request, signal);
    }
  }

  async #publish(request: csi.NodePublishVolumeRequest, signal: AbortSignal): Promise<void> {
    required(request.volumeId, "volume id");
    const [target, { kind, flags, gid, access, mode }] = [this.#targets.resolve(request.targetPath), publishOptions(request)];
    const id = parseVolumeId(request.volumeId);
    if (id.kind !== kind)
      throw refusal(
        "INVALID",
        `${quoted(request.volumeId)} is a ${id.kind} volume`,
        `use volumeMode: ${id.kind === "block" ? "Block" : "Filesystem"}`,
      );
    if (target === null) throw refusal("BUSY", `the parent of ${quoted(request.targetPath)} does not exist`, "the caller must make it");
    const found = this.#targets.at(target);
    const [{ path }, terms] = [id, { mode, gid }];
    if (found !== null && this.#isUsable(found)) {
      const old = this.#terms.of(target) ?? terms;
      if (idOf(found) === request.volumeId && found.flags.join() === flags.join() && old.mode === mode && old.gid === gid) return;
      const how = [found.flags.join() || "rw", old.mode, ...(old.gid === null ? [] : [`group ${old.gid}`])].join(", ");
      throw refusal("EXISTS", `${quoted(target)} shows ${quoted(idOf(found))} as ${how}`, "unpublish that first");
    }
    this.#mustAllowAnother(path, target, terms);
    const device = await this.#mounts.ensure();
    if (kind === "directory") await this.#ask("directoryPrepare", { path, gid }, publishMs, signal);
    else await this.#checkImage(path, signal);
    if (found !== null) await this.#targets.remove(target);
    const show = (fd: number, loop: Published["loop"]): void => {
      try {
        // The kubelet may have given up the pod meanwhile.
        signal.throwIfAborted();
        if (this.#mounts.current !== device) throw refusal("UNREACHABLE", "the mount of this node has just ended", "try again");
        // Two calls can have passed the first check together.
        this.#mustAllowAnother(path, target, terms);
        this.#mounts.need(true);
        this.#terms.note(target, terms);
        this.#targets.bind(fd, target, { path, loop, device, flags });
      } finally {
        closeSync(fd);
      }
    };
    const open = (): Promise<void> =>
      this.#opens.run(async () => {
        signal.throwIfAborted();
        if (kind === "directory") return show(await openBeneath(this.#mounts.mountpoint, id.names.join("/")), null);
        return this.#loops.provide({ path, device }, access, (loop) => show(openSync(this.#loops.nodeOf(loop), openPathOnly), loop));
      });
    await (kind === "directory" && access === "exclusive" ? this.#marks.provide(path, signal, open) : open());
  }

  #isUsable({ device, loop }: Published): boolean {
    return this.#mounts.serves(device) && (loop === null || isAttached(loop));
  }

  #mustAllowAnother(path: string, target: string, terms: Terms): void {
    for (const [other, published] of this.#targets.of(path)) {
      const old = other !== target && this.#isUsable(published) ? this.#terms.of(other) : null;
      const single = old === null ? undefined : [old, terms].find((one) => !allowsManyTargets(one));
      if (single === undefined) continue;
      const text = `${quoted(path)} is published at ${quoted(other)}, and the access mode ${single.mode} allows one target`;
      throw refusal("BUSY", text, "unpublish that first, or use ReadWriteOnce or ReadWriteMany");
    }
  }

  /** Returns its size. */
  async #checkImage(path: string, signal: AbortSignal): Promise<number> {
    const { sizeBytes } = await this.#ask<ImageSpace>("imageSpace", { path }, publishMs, signal);
    if (sizeBytes > 0 && sizeBytes % sectorBytes === 0) return sizeBytes;
    throw refusal("INVALID", `the image ${quoted(path)} has ${sizeBytes} bytes`, `make its size a multiple of ${sectorBytes}, above 0`);
  }

  async unpublish({ volumeId, targetPath }: csi.NodeUnpublishVolumeRequest): Promise<void> {
    required(volumeId, "volume id");
    const target = this.#targets.resolve(targetPath);
    if (target !== null) {
      await this.#targets.remove(target);
      this.#terms.forget(target);
      this.#lastUsage.delete(target);
    }
    await this.#sweep();
  }

  #publishedAt(volumeId: string, volumePath: string): [target: string, published: Published] {
    required(volumeId, "volume id");
    const target = required(volumePath, "volume path").startsWith("/") ? this.#targets.resolve(volumePath) : null;
    const published = target === null ? null : this.#targets.at(target);
    if (target !== null && published !== null && idOf(published) === volumeId) return [target, published];
    throw refusal("NOT_FOUND", `${quoted(volumeId)} is not published at ${quoted(volumePath)}`, "publish it first");
  }

  /** All devices of a block volume grow, because the kubelet names the path of any of its pods. */
  async expand(
    { volumeId, volumePath, capacityRange }: csi.NodeExpandVolumeRequest,
    signal: AbortSignal,
  ): Promise<csi.NodeExpandVolumeResponse> {
    required(volumePath, "volume path");
    const { kind, path } = parseVolumeId(volumeId);
    const wantedBytes = capacityRange?.requiredBytes ?? 0;
    const devices = (): LoopName[] => (kind === "block" ? this.#loops.of(path, this.#mounts.current ?? "") : []);
    if (devices().length === 0) {
      this.#publishedAt(volumeId, volumePath);
      if (kind === "directory") return { capacityBytes: wantedBytes };
      throw refusal("BUSY", `the device of ${quoted(volumeId)} has failed`, "restart the pod");
    }
    const sizeBytes = await this.#checkImage(path, signal);
    if (sizeBytes < wantedBytes)
      throw refusal("RANGE", `the image ${quoted(path)} has ${sizeBytes} bytes, not ${wantedBytes}`, "let the controller grow it first");
    await this.#opens.run(async () => {
      for (const loop of devices()) if (isAttached(loop)) await this.#loops.resize(loop);
    });
    if (devices().some((loop) => sizeBytesOf(loop) < sizeBytes))
      throw refusal("UNREACHABLE", `the device of ${quoted(volumeId)} has not grown yet`, "try again");
    return { capacityBytes: sizeBytes };
  }

  async statistics({ volumeId, volumePath }: csi.NodeGetVolumeStatsRequest, signal: AbortSignal): Promise<csi.NodeGetVolumeStatsResponse> {
    const [target, { path, loop, device }] = this.#publishedAt(volumeId, volumePath);
    const abnormal = (message: string): csi.NodeGetVolumeStatsResponse => ({
      usage: this.#lastUsage.get(target) ?? noUsage,
      volumeCondition: { abnormal: true, message },
    });
    if (!this.#mounts.serves(device)) return abnormal("the mount of this volume has ended; restart the pod");
    if (device !== this.#mounts.current) return abnormal("the mount of this volume was evicted or unmounted; restart the pod");
    if (loop !== null && !isAttached(loop)) return abnormal("somebody has detached the loop device of this volume; restart the pod");
    try {
      const usage =
        loop === null
          ? usageOf(await this.#ask<FileSystemStatistics>("directorySpace", { path }, statisticsMs, signal))
          : imageUsage(sizeBytesOf(loop), await this.#ask<ImageSpace>("imageSpace", { path }, statisticsMs, signal));
      // The kubelet also asks for mounts of its own, which it removes without a call.
      if (this.#lastUsage.size >= usagesMax) this.#lastUsage.clear();
      this.#lastUsage.set(target, usage);
      return { usage, volumeCondition: { abnormal: false, message: "the servers answer" } };
    } catch (reason) {
      return abnormal(CfsError.from(reason).text);
    }
  }

  /** From now on the caller decides whether the keeper is needed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#sweeps.close();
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

export function nodeService(nodeId: string, volumes: NodeVolumes, firstMounted: Promise<void>): Partial<NodeService> {
  return {
    nodePublishVolume: (request, { signal }) => volumes.publish(request, signal).then(() => ({})),
    nodeUnpublishVolume: (request) => volumes.unpublish(request).then(() => ({})),
    nodeGetVolumeStats: (request, { signal }) => volumes.statistics(request, signal),
    nodeExpandVolume: (request, { signal }) => volumes.expand(request, signal),
    nodeGetCapabilities: async () => ({ capabilities: capabilities.map((type) => ({ rpc: { type } })) }),
    nodeGetInfo: () => waitAtMost(clock, firstMountMs, firstMounted).then(() => ({ nodeId, maxVolumesPerNode: 0 })),
  };
}
