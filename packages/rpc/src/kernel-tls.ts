/**
 * The switch CFS_KERNEL_TLS: Linux encrypts what this process sends (docs/adr/0144).
 *
 * Invariants: with the switch off, the kernel is asked nothing. A process logs each reason for a
 * fall-back once.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { kernelTlsObstacle } from "@cfs/native";

export interface KernelTls {
  /** One connection stays in user space. */
  onRefused(reason: string): void;
}

export const kernelTlsCure = "use Linux 6.14 or later, run modprobe tls, and restart cfs; or unset CFS_KERNEL_TLS";

/** Native code has a few texts, with an errno at most. */
const loggedReasons = new Set<string>();

export function isKernelTlsOn(): boolean {
  const text = process.env["CFS_KERNEL_TLS"]?.trim().toLowerCase() || "off";
  if (text !== "on" && text !== "off") throw new CfsError("INVALID", `CFS_KERNEL_TLS is "${text}"; set it to on or off`);
  return text === "on";
}

/** Null: all connections encrypt in user space. */
export function openKernelTls(logger: Logger): KernelTls | null {
  if (!isKernelTlsOn()) return null;
  const warnOnce = (message: string, fields: { readonly reason: string; readonly next?: string }): void => {
    if (!loggedReasons.has(fields.reason)) logger.warn(message, fields);
    loggedReasons.add(fields.reason);
  };
  const obstacle = kernelTlsObstacle();
  if (obstacle !== null) {
    warnOnce("kernel TLS is not available, so cfs encrypts by itself", { reason: obstacle, next: kernelTlsCure });
    return null;
  }
  logger.info("connections use kernel TLS");
  return { onRefused: (reason) => warnOnce("a connection does not use kernel TLS, so cfs encrypts by itself", { reason }) };
}
