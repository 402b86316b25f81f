/**
 * The `cfs` program: arguments, terminals, clock and signals of this process, handed to `runCli`.
 *
 * This file alone touches `process`; everything below it takes what it needs. The rest is loaded
 * late, so that a package which is not installed is one line, too.
 */
import { performance } from "node:perf_hooks";
import type { WriteStream } from "node:tty";
import "./no-debugger.ts";
import { inPodFamily } from "./kubernetes/pod-family.ts";
import type { Terminal } from "./output/output.ts";
import type { runCli } from "./program.ts";
import { setupFailure } from "./setup-failure.ts";

// The workers of mounts and pools get these arguments.
process.execArgv.push("--import", new URL("./no-debugger.ts", import.meta.url).href);

function terminal(stream: WriteStream, write = (text: string): void => void stream.write(text)): Terminal {
  stream.on("error", (reason: NodeJS.ErrnoException) => {
    // A reader that went away (`cfs … | head`) is no failure of ours.
    if (reason.code === "EPIPE") process.exit(process.exitCode ?? 0);
    if (stream !== process.stderr) process.stderr.write(`cfs: IO: the output cannot be written: ${reason.message}\n`);
    process.exit(1);
  });
  return {
    write,
    isTerminal: stream.isTTY,
    get columns() {
      return stream.isTTY ? stream.columns : 80;
    },
    get rows() {
      return stream.isTTY ? stream.rows : undefined;
    },
  };
}

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.on(signal, () => {
    // The second time means: now.
    if (interrupted.signal.aborted) process.exit(130);
    interrupted.abort();
  });
}

/** Null when the checkout is not set up, which has been reported then. */
async function loadProgram(): Promise<typeof runCli | null> {
  try {
    const [program, { guardExit }] = await Promise.all([import("./program.ts"), import("@cfs/native")]);
    guardExit();
    return program.runCli;
  } catch (reason) {
    const failure = setupFailure(reason);
    if (failure === null) throw reason;
    if (process.argv.includes("--json")) process.stdout.write(`${JSON.stringify({ error: failure }, null, 2)}\n`);
    else process.stderr.write(`cfs: ${failure.code}: ${failure.message}\n  ${failure.next}\n`);
    return null;
  }
}

async function main(): Promise<number> {
  await import("./resolve-hook.ts");
  // Scripts ask this often, and it needs nothing of the program.
  if (process.argv.length === 3 && process.argv[2] === "--version") {
    terminal(process.stdout).write(`${(await import("@cfs/core/own-version")).ownVersion()}\n`);
    return 0;
  }
  const run = await loadProgram();
  if (run === null) return 1;
  const { writeToStderr } = await import("@cfs/core");
  return run(inPodFamily(process.argv.slice(2), process.env["CFS_POD_IP"]), {
    stdout: terminal(process.stdout),
    stderr: terminal(process.stderr, writeToStderr),
    env: process.env,
    signal: interrupted.signal,
    nowMs: () => performance.now(),
  });
}

// A command that waits for something which can never happen must not look like a success.
process.once("beforeExit", () => (process.exitCode ??= 13));
// oxlint-disable-next-line typescript/no-floating-promises -- A rejection must end the process.
main().then((exitCode) => (process.exitCode = exitCode));
