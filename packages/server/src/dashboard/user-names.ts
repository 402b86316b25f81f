/** The names of users on this machine. `getent` also knows those of LDAP and the like. */
import { execFile } from "node:child_process";
import { CfsError } from "@cfs/core";

const uidsMax = 1_000;
const timeoutMs = 3_000;

const isUid = (value: unknown): boolean => typeof value === "number" && value >>> 0 === value;

/** By number. Who is not found in time has no entry. */
export async function userNames(uids: unknown, signal: AbortSignal): Promise<Record<string, string>> {
  if (!Array.isArray(uids) || uids.length === 0 || uids.length > uidsMax || !uids.every(isUid))
    throw new CfsError("INVALID", `uids is a list of 1 to ${uidsMax} user numbers`);
  // Its exit code only tells that a user is missing.
  const lines = await new Promise<string>((resolve) => {
    execFile("getent", ["passwd", ...uids.map(String)], { timeout: timeoutMs, signal }, (_, stdout) => resolve(stdout));
  });
  return Object.fromEntries([...lines.matchAll(/^([^:\n]+):[^:\n]*:(\d+):/gm)].map(([, name = "", uid = ""]) => [uid, name]));
}
