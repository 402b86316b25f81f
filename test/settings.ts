/**
 * What can be set for the tests that break things, by the environment: CFS_CRASH_SEED (default 1,
 * with CFS_LONG another one each time, printed), CFS_CRASH_ROUNDS (default 12, with CFS_LONG 50)
 * and CFS_KEEP_LOGS (a directory for the logs of a failed run).
 */
import { execFileSync } from "node:child_process";
import { whyNoMounts } from "@cfs/testkit";

function numberFrom(name: string): number | null {
  const text = process.env[name];
  return text === undefined ? null : Number(text);
}

/** CFS_LONG=1: everything, not only what fits into the run for every change. */
export const isLong: boolean = process.env["CFS_LONG"] === "1";
export const seed: number = numberFrom("CFS_CRASH_SEED") ?? (isLong ? Date.now() % 1_000_000 : 1);
export const rounds: number = numberFrom("CFS_CRASH_ROUNDS") ?? (isLong ? 50 : 12);

function isSet(name: string): boolean {
  return (numberFrom(name) ?? Number(isLong)) === 1;
}

/** The options of `mounts/checker.test.ts`, which README.md describes. */
export const checker: {
  readonly seconds: number;
  readonly serverCount: number;
  readonly hasHog: boolean;
  readonly hasKills: boolean;
  readonly hasNamespaces: boolean;
  readonly without: string;
} = {
  seconds: numberFrom("CFS_CHECK_SECONDS") ?? (isLong ? 3_600 : 60),
  serverCount: numberFrom("CFS_CHECK_SERVERS") ?? (isLong ? 3 : 1),
  hasHog: isSet("CFS_CHECK_HOG"),
  hasKills: isSet("CFS_CHECK_KILLS"),
  hasNamespaces: numberFrom("CFS_CHECK_NAMESPACES") === 1,
  without: process.env["CFS_CHECK_WITHOUT"] ?? "",
};

/**
 * The command that runs a test file again with the same choices; the moments of the faults are as
 * the machine lets them be.
 */
export function replayCommand(file: string): string {
  return `CFS_CRASH_SEED=${seed} CFS_CRASH_ROUNDS=${rounds} pnpm exec vitest run --project system ${file}`;
}

/** Null when mounts work here; otherwise why not, said aloud. */
export function whySkipped(what: string): string | null {
  const reason = whyNoMounts();
  if (reason !== null) console.warn(`${what} is not tested: ${reason}`);
  return reason;
}

export function hasProgram(name: string): boolean {
  try {
    execFileSync("which", [name], { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}
