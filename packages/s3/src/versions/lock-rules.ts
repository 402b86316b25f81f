/** Object lock as clients state it, and which change of a lock makes it weaker. */
import { S3Error } from "../http/s3-error.ts";
import { Setting } from "../rules/setting.ts";
import { dayMs } from "../store/times.ts";
import type { XmlNode } from "../xml/xml-reader.ts";

export type LockMode = "GOVERNANCE" | "COMPLIANCE";

export interface Retention {
  readonly mode: LockMode;
  readonly untilMs: number;
}

export interface ObjectLock {
  readonly retention: Retention | null;
  /** Null if nobody has ever set it. */
  readonly isHeld: boolean | null;
}

export interface BucketLock {
  readonly byDefault: { readonly mode: LockMode; readonly days: number } | null;
}

export const noLock: ObjectLock = { retention: null, isHeld: null };
export const lockHeaders: readonly string[] = ["mode", "retain-until-date", "legal-hold"].map((name) => `x-amz-object-lock-${name}`);
export const bypassHeader = "x-amz-bypass-governance-retention";

const daysMax = 36_525;

export function modeOf(text: string, code: "MalformedXML" | "InvalidArgument"): LockMode {
  if (text !== "GOVERNANCE" && text !== "COMPLIANCE") throw new S3Error(code, "The mode of a lock is GOVERNANCE or COMPLIANCE.");
  return text;
}

export function holdOf(text: string, code: "MalformedXML" | "InvalidArgument"): boolean {
  if (text !== "ON" && text !== "OFF") throw new S3Error(code, "A legal hold is ON or OFF.");
  return text === "ON";
}

export function untilMsOf(text: string, nowMs: number): number {
  const untilMs = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(text) ? Date.parse(text) : Number.NaN;
  if (untilMs > nowMs && untilMs <= nowMs + daysMax * dayMs) return untilMs;
  throw new S3Error("InvalidArgument", "The retain until date must be a time in ISO 8601 within the next 100 years.");
}

function parseBucketLock(root: XmlNode): BucketLock {
  if (root.only("ObjectLockEnabled", "Rule").text("ObjectLockEnabled") !== "Enabled")
    throw new S3Error("MalformedXML", "ObjectLockEnabled must be Enabled. A bucket cannot give up object lock.");
  const node = root.child("Rule")?.only("DefaultRetention").requiredChild("DefaultRetention").only("Mode", "Days", "Years");
  if (node === undefined) return { byDefault: null };
  const years = node.integer("Years");
  if ((years === null) === (node.child("Days") === null))
    throw new S3Error("MalformedXML", "A default retention has either Days or Years.");
  // With their leap days, as in `cfs admin retention`.
  const days = node.integer("Days") ?? Math.ceil((years ?? 0) * 365.25);
  if (days < 1 || days > daysMax) throw new S3Error("InvalidRetentionPeriod", "A default retention lasts from 1 day to 100 years.");
  return { byDefault: { mode: modeOf(node.requiredText("Mode"), "MalformedXML"), days } };
}

export const lockSetting: Setting<BucketLock> = Setting.ofXml("lock", "ObjectLockConfiguration", parseBucketLock);

export function lacksLockSetting(): S3Error {
  return new S3Error("InvalidRequest", "Bucket is missing Object Lock Configuration.");
}

/** The lock of a new version. It throws for headers that are not valid in this bucket. */
export function lockOfNew(
  headers: ReadonlyMap<string, string>,
  setting: BucketLock | null,
  nowMs: number,
  beginMs: number = nowMs,
): ObjectLock {
  const [mode, until, hold] = lockHeaders.map((name) => headers.get(name));
  const asksForLock = (mode ?? until) !== undefined || (hold ?? "OFF") !== "OFF";
  if (setting === null && asksForLock) throw lacksLockSetting();
  const isHeld = hold === undefined ? null : holdOf(hold, "InvalidArgument");
  if (mode !== undefined && until !== undefined)
    return { retention: { mode: modeOf(mode, "InvalidArgument"), untilMs: untilMsOf(until, nowMs) }, isHeld };
  if ((mode ?? until) !== undefined) throw new S3Error("InvalidArgument", "A lock needs both a mode and a retain until date.");
  const byDefault = setting?.byDefault ?? null;
  return { retention: byDefault && { mode: byDefault.mode, untilMs: beginMs + byDefault.days * dayMs }, isHeld };
}

/** Nobody can end a retention, so no administrator could free the space of that tenant again. */
export function checkLockOfTenant(retention: { readonly mode: LockMode } | null, tenant: string | null): void {
  if (tenant !== null && retention?.mode === "COMPLIANCE")
    throw new S3Error("AccessDenied", "A tenant cannot lock in the mode COMPLIANCE.");
}

export function protectedByLock(): S3Error {
  return new S3Error("AccessDenied", "Access Denied because object protected by object lock.");
}

export function binds(retention: Retention | null, mayBypass: boolean, nowMs: number): retention is Retention {
  return retention !== null && retention.untilMs > nowMs && !(retention.mode === "GOVERNANCE" && mayBypass);
}

/** `next` null ends the retention. */
export function checkRetentionChange(old: Retention | null, next: Retention | null, mayBypass: boolean, nowMs: number): void {
  if (!binds(old, mayBypass, nowMs)) return;
  if (next === null || next.untilMs < old.untilMs || next.mode !== old.mode) throw protectedByLock();
}
