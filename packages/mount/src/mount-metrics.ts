/** The metrics of a mount. The worker loads this file only with `--http`. */
import { addSessionMetrics } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { systemClock, systemRandom } from "@cfs/core";
import type { Address, Clock, Logger } from "@cfs/core";
import { MeasuredDevice } from "@cfs/fuse";
import type { Device } from "@cfs/fuse";
import { FrontEndMetrics, PrivateNames } from "@cfs/metrics";
import type { WorkerHistory } from "./supervision.ts";

export interface MountMetrics {
  /** Returns the device that the FUSE session has to use. */
  measure(device: Device, connected: ConnectedVfs, clock: Clock): Device;
  /** For a read that native code has answered. */
  countRead(lengthBytes: number, tookMs: number): void;
  close(): void;
}

export async function serveMountMetrics(
  mountpoint: string,
  address: Address,
  logger: Logger,
  history: () => WorkerHistory,
): Promise<MountMetrics> {
  const frontEnd = { kind: "mount", name: await new PrivateNames(systemRandom()).shownPath(mountpoint) } as const;
  // The worker before keeps the address while one of its threads waits for an answer of this one.
  const metrics =
    history().lastRestart === null
      ? await FrontEndMetrics.listen(frontEnd, address, logger)
      : FrontEndMetrics.listenWhenFree(frontEnd, address, logger, systemClock());
  const { set, calls } = metrics;
  set.counter("cfs_mount_worker_restarts_total", "Workers that were killed or have failed", () => history().restartCount);
  set.counter("cfs_mount_upgrades_total", "Workers that cfs mount --upgrade has replaced", () => history().upgradeCount);
  set.counter("cfs_mount_refused_operations_total", "Calls that got EIO because they ended workers", () => history().refusedCount);
  return {
    measure(kernel, connected, clock) {
      const device = new MeasuredDevice(kernel, calls, clock);
      addSessionMetrics(set, () => [connected]);
      set.counter("cfs_mount_immediate_operations_total", "Calls that were answered from memory", () => device.immediateCount);
      set.gauge("cfs_mount_pending_operations", "Calls that wait for their answer", () => device.pendingCount);
      set.gauge("cfs_mount_longest_wait_seconds", "The age of the oldest such call, except for locks", () => device.longestWaitMs / 1000);
      return device;
    },
    countRead(lengthBytes, tookMs) {
      calls.count("read", "read", tookMs, null);
      calls.readBytes += lengthBytes;
    },
    close: () => metrics.close(),
  };
}
