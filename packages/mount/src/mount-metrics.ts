/** The metrics of a mount. The worker loads this file only with `--http`. */
import { addSessionMetrics } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import type { Address, Clock, Logger } from "@cfs/core";
import { MeasuredDevice } from "@cfs/fuse";
import type { Device } from "@cfs/fuse";
import { FrontEndMetrics } from "@cfs/metrics";

export interface MountMetrics {
  /** Returns the device that the FUSE session has to use. */
  measure(device: Device, connected: ConnectedVfs, clock: Clock): Device;
  /** For a read that native code has answered. */
  countRead(lengthBytes: number, tookMs: number): void;
  close(): void;
}

export async function serveMountMetrics(mountpoint: string, address: Address, logger: Logger): Promise<MountMetrics> {
  const metrics = await FrontEndMetrics.listen({ kind: "mount", name: mountpoint }, address, logger);
  const { set, calls } = metrics;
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
