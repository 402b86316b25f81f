/** When a signature holds. Each refusal has both times, because most clients show only its text. */
import { clockSkewMsMax } from "../http/limits.ts";
import { S3Error } from "../http/s3-error.ts";
import { timestampOf } from "./signer.ts";

const setClock = "Set the clock that is wrong.";

function shown(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

function bothTimes(signedAtMs: number, nowMs: number): string {
  return `It was signed at ${shown(signedAtMs)}, and the gateway's clock shows ${shown(nowMs)}.`;
}

function timeFields(signedAtMs: number, nowMs: number): Record<string, string> {
  return { RequestTime: timestampOf(signedAtMs), ServerTime: shown(nowMs) };
}

/** For a signature in a header. */
export function checkSkew(signedAtMs: number, nowMs: number): void {
  if (Math.abs(nowMs - signedAtMs) <= clockSkewMsMax) return;
  const problem = "The difference between the request time and the current time is too large.";
  throw new S3Error("RequestTimeTooSkewed", `${problem} ${bothTimes(signedAtMs, nowMs)} ${setClock}`, {
    fields: { ...timeFields(signedAtMs, nowMs), MaxAllowedSkewMilliseconds: clockSkewMsMax },
  });
}

/** For a URL of version 4, which names its start and its length. */
export function checkLife(signedAtMs: number, lifeSeconds: number, nowMs: number): void {
  const refusal = (problem: string, cure: string): S3Error =>
    new S3Error("AccessDenied", `${problem} ${bothTimes(signedAtMs, nowMs)} ${cure}`, { fields: timeFields(signedAtMs, nowMs) });
  if (signedAtMs > nowMs + clockSkewMsMax) throw refusal("Request is not valid yet.", setClock);
  if (nowMs > signedAtMs + lifeSeconds * 1000)
    throw refusal("Request has expired.", `The URL was valid for ${lifeSeconds} seconds. Ask for a new one.`);
}

/** For a URL of version 2, which names only its end. */
export function checkEnd(endMs: number, nowMs: number): void {
  if (nowMs <= endMs) return;
  const times = `The URL was valid until ${shown(endMs)}, and the gateway's clock shows ${shown(nowMs)}.`;
  throw new S3Error("AccessDenied", `Request has expired. ${times} Ask for a new one.`, {
    fields: { Expires: shown(endMs), ServerTime: shown(nowMs) },
  });
}
