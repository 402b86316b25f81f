/**
 * What the dates of a certificate mean (docs/adr/0094-lasting-members.md).
 *
 * Invariant: a clock alone makes a certificate due, but never useless. For that its owner must have
 * used a newer one.
 */
import { X509Certificate } from "node:crypto";
import type { Validity } from "./certificates.ts";
import type { Role } from "./identity.ts";
import { lifetimes } from "./lifetimes.ts";

/** `fromSec` is the time at which it was issued. */
export function validityOf(certificate: string | X509Certificate): Validity {
  const { validFrom, validTo } = typeof certificate === "string" ? new X509Certificate(certificate) : certificate;
  return { fromSec: Date.parse(validFrom) / 1000 + lifetimes.clockSkew, untilSec: Date.parse(validTo) / 1000 };
}

export function isFromFuture({ fromSec }: Validity, nowSec: number): boolean {
  return nowSec < fromSec - lifetimes.clockSkew;
}

/** Two thirds of its time are over, or a clock that was ahead has issued it. */
export function isDue(validity: Validity, nowSec: number): boolean {
  const { fromSec, untilSec } = validity;
  return nowSec >= fromSec + (Math.min(untilSec - fromSec, lifetimes.node) * 2) / 3 || isFromFuture(validity, nowSec);
}

/**
 * What the cluster notes when it renews `held`. A late renewal counts as one at the end of `held`,
 * because the answer may get lost.
 */
export function enrolledUntil(role: Role, nowSec: number, held?: Validity): number {
  return Math.min(nowSec, held?.untilSec ?? nowSec) + lifetimes[role] + lifetimes.renewal;
}

/** Its owner has shown another certificate long after the end of this one, so it is an old copy. */
export function isSuperseded({ untilSec }: Validity, owner: { readonly role: Role; readonly untilSec: number }, nowSec: number): boolean {
  const renewedSec = owner.untilSec - lifetimes[owner.role] - lifetimes.renewal;
  return untilSec + lifetimes.renewal <= Math.min(nowSec, renewedSec);
}
