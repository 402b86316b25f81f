/** Runs another program of this machine, such as systemctl, and collects what it prints. */
import { spawn } from "node:child_process";
import { CfsError, shellWord } from "@cfs/core";

export interface Ran {
  /** 127 for a program that cannot be started, as in a shell. */
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

export interface RunOptions {
  /** Sends SIGTERM once. The call then throws, when the program has ended. */
  readonly signal: AbortSignal;
  readonly timeoutMs?: number;
  readonly input?: string;
  /** Default: the user of this process. */
  readonly user?: { readonly uid: number; readonly gid: number; readonly home: string };
}

const keptCharsMax = 1 << 20;
/** Debian leaves these out of the path of `su`. */
const systemPath = "/usr/sbin:/usr/bin:/sbin:/bin";

export async function runProgram([program = "", ...args]: readonly string[], options: RunOptions): Promise<Ran> {
  const { signal, timeoutMs = 0, input = "", user } = options;
  signal.throwIfAborted();
  const path = { PATH: `${process.env["PATH"] ?? systemPath}:${systemPath}`, LC_ALL: "C" };
  // Another user gets nothing of root's environment.
  const who =
    user === undefined ? { env: { ...process.env, ...path } } : { uid: user.uid, gid: user.gid, env: { ...path, HOME: user.home } };
  // In a session of its own, because a server takes the Ctrl-C and a second signal for "now".
  const child = spawn(program, args, { ...who, cwd: "/", detached: true, timeout: timeoutMs });
  const texts = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name].setEncoding("utf8").on("data", (text: string) => (texts[name] = (texts[name] + text).slice(-keptCharsMax)));
  // A program that ends early reports why by itself.
  child.stdin.on("error", () => undefined).end(input);
  const stop = (): void => void child.kill("SIGTERM");
  signal.addEventListener("abort", stop, { once: true });
  const ran = await new Promise<Ran>((resolve) => {
    child.once("error", ({ message }) => resolve({ code: 127, out: "", err: message }));
    child.once("close", (code) => resolve({ code: code ?? 1, out: texts.stdout, err: texts.stderr }));
  });
  signal.removeEventListener("abort", stop);
  signal.throwIfAborted();
  return ran;
}

/** Resolves with its output. */
export async function mustRun(words: readonly string[], signal: AbortSignal, timeoutMs = 0): Promise<string> {
  const { code, out, err } = await runProgram(words, { signal, timeoutMs });
  if (code === 0) return out;
  throw new CfsError("IO", `${words.map(shellWord).join(" ")} failed: ${err.trim().split("\n").at(-1)}`, {
    details: { next: "repair that, and repeat this command" },
  });
}
