/**
 * Runs before each test file: every child of a test is killed after a time. The limit of a test
 * cannot end a wait in `spawnSync`, and a child that hangs would keep the whole run from ending.
 */
import childProcess from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";
import { syncBuiltinESMExports } from "node:module";

const isLongRun = process.env["CFS_LONG"] === "1" || ["CFS_CRASH_ROUNDS", "CFS_CHECK_SECONDS"].some((name) => name in process.env);
/** Longer than any test file runs, so it only ends a hang. */
const limitMs = isLongRun ? 12 * 3_600_000 : 1_800_000;
const mark = Symbol.for("cfs.childLimits");

type Call = (...words: unknown[]) => unknown;

function withLimit(call: Call): Call {
  return (command, ...rest) => {
    const options = rest.find((word) => typeof word === "object" && !Array.isArray(word)) as object | undefined;
    return call(command, ...rest.filter((word) => Array.isArray(word)), { timeout: limitMs, killSignal: "SIGKILL", ...options });
  };
}

// Unit test files share a process.
if (!(mark in globalThis)) {
  Object.assign(globalThis, { [mark]: true });
  for (const name of ["spawnSync", "execFileSync", "execSync"] as const)
    Object.assign(childProcess, { [name]: withLimit(childProcess[name] as Call) });
  syncBuiltinESMExports();
  subscribe("child_process", (message) => {
    const { process: child } = message as { readonly process: ChildProcess };
    const timer = setTimeout(() => child.kill("SIGKILL"), limitMs).unref();
    child.once("exit", () => clearTimeout(timer));
  });
}
