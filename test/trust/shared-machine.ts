/**
 * A machine that several users share. It has a network namespace of its own, so programs get their
 * default ports, and each socket in it is theirs. All users may enter its directory.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { chmodSync, chownSync, closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, realpathSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { queryMount } from "@cfs/mount";
import { Janitor, programArguments, run, testbedVariable } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { vi } from "vitest";

export const patiently = { timeout: 120_000, interval: 100 };
const stopMs = 20_000;

export function cfs(...words: readonly string[]): string[] {
  return [process.execPath, ...programArguments(words)];
}

/** Of a mount of root: why it waits for its server. */
export async function whyWaiting(mountpoint: string): Promise<string> {
  const answer = await queryMount({ mountpoint, options: "user_id=0" });
  return answer.kind === "answers" ? answer.status.reason : "";
}

export class SharedMachine implements AsyncDisposable {
  readonly base: string = realpathSync(mkdtempSync(join(tmpdir(), "cfs-users-")));
  readonly #janitor: Janitor = new Janitor(this.base);
  readonly #running: ChildProcess[] = [];
  /** The path of its network namespace. */
  network = "";

  static async open(): Promise<SharedMachine> {
    const machine = new SharedMachine();
    chmodSync(machine.base, 0o755);
    const words = ["--net", "sh", "-c", "ip link set lo up; echo; exec sleep infinity"];
    const holder = spawn("unshare", words, { env: machine.#environment(0), stdio: ["ignore", "pipe", "inherit"] });
    await once(holder.stdout, "data");
    machine.network = `/proc/${holder.pid}/ns/net`;
    return machine;
  }

  /** Makes it as mkdir(1) does, so all users may look into it. */
  folder(name: string, uid = 0): string {
    const path = join(this.base, name);
    if (mkdirSync(path, { recursive: true }) === undefined) return path;
    chmodSync(path, 0o755);
    chownSync(path, uid, uid);
    return path;
  }

  #environment(uid: number): NodeJS.ProcessEnv {
    const inherited = Object.entries(process.env).filter(([name]) => !/^(SUDO_|XDG_)/.test(name));
    const home = this.folder(`home-${uid}`, uid);
    // Other users may not write to root's cache, and would compile the program for each command.
    const cache = uid === 0 ? {} : { NODE_COMPILE_CACHE: join(home, "compiled") };
    return { ...Object.fromEntries(inherited), ...cache, HOME: home, [testbedVariable]: this.base };
  }

  #as(uid: number, words: readonly string[]): string[] {
    const user = ["setpriv", `--reuid=${uid}`, `--regid=${uid}`, "--clear-groups"];
    return [`--net=${this.network}`, ...user, "sh", "-c", 'umask 022; exec "$@"', "sh", ...words];
  }

  run(uid: number, words: readonly string[]): Promise<CommandResult> {
    return run("nsenter", this.#as(uid, words), { env: this.#environment(uid), cwd: this.base, timeoutMs: patiently.timeout });
  }

  /** Returns the output of a command that has to succeed. */
  async must(uid: number, words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(uid, words);
    if (code !== 0) throw new Error(`${words.join(" ")} ended with ${code}: ${stderr}${stdout}`);
    return stdout;
  }

  /** Starts a program that stays, and waits until it has printed something. */
  async start(uid: number, words: readonly string[]): Promise<ChildProcess> {
    const logPath = join(this.base, `process-${this.#running.length}.log`);
    const log = openSync(logPath, "w", 0o600);
    const child = spawn("nsenter", this.#as(uid, words), { env: this.#environment(uid), cwd: this.base, stdio: ["ignore", "pipe", log] });
    closeSync(log);
    this.#running.push(child);
    let hasPrinted = false;
    child.stdout?.on("data", () => (hasPrinted = true));
    await vi.waitUntil(() => hasPrinted || child.exitCode !== null, patiently);
    if (child.exitCode !== null) throw new Error(`${words.join(" ")} ended with ${child.exitCode}: ${readFileSync(logPath, "utf8")}`);
    return child;
  }

  /** `cfs server start` with one drive of this name. */
  startServer(uid: number, drive: string, ...flags: readonly string[]): Promise<ChildProcess> {
    return this.start(uid, cfs("server", "start", "--data", this.folder(drive, uid), "--shards", "2", "--no-index", ...flags));
  }

  async stop(child: ChildProcess, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, "exit");
    using _cut = setTimeout(() => child.kill("SIGKILL"), stopMs);
    child.kill(signal);
    await ended;
  }

  /** Some programs have mounts outside of the directory, so all first get to stop in order. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#running.toReversed()) await this.stop(child);
    await this.#janitor.clean();
  }
}
