/**
 * The processes and mount points of one upgrade, and the lock on its new drives.
 *
 * Invariant: none of them outlives the command for long, however it ends. A guard process removes
 * them when its input closes, which also happens after SIGKILL. The guard shares the lock, so the
 * next upgrade begins after that. Each process has a group of its own. So Ctrl-C reaches only the
 * command, and mounts end before their servers.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, mountAt } from "@cfs/core";
import { fuseUnmount } from "@cfs/native";
import { tryLock } from "@cfs/native/files";
import type { Ui } from "../output/output.ts";
import { directoryKey } from "./drive-checks.ts";

/** Each line of its input lists the groups that run, the newest first. Each has 15 s to end. */
const guardScript = `
while read -r line; do groups=$line; done
for group in $groups; do
  kill -s TERM -- "-$group"
  tries=150
  while [ $((tries -= 1)) -gt 0 ] && kill -s 0 -- "-$group"; do sleep 0.1; done
  [ $tries -gt 0 ] || kill -s KILL -- "-$group"
done
for side in old new; do umount -c -l "$1/$side"; rmdir "$1/$side"; done
rm -f "$1"/*.log
rmdir "$1"`;

/** Longer than the guard of a killed upgrade needs. */
const lockWaitMs = 90_000;
const lockPollMs = 100;
const logLinesMax = 5;

export type Side = "old" | "new";

export interface Launch {
  /** For messages: "old server". */
  readonly name: string;
  readonly words: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  readonly user?: { readonly uid: number; readonly gid: number };
  readonly onOutput: (text: string) => void;
}

export interface Child {
  /** Resolves with null after exit code 0. Otherwise the text says how the process has ended. */
  readonly ended: Promise<string | null>;
  terminate(): void;
}

async function lock(descriptor: number, drive: string, ui: Ui): Promise<void> {
  const endMs = ui.nowMs() + lockWaitMs;
  for (let isFirst = true; ; isFirst = false) {
    const result = tryLock(descriptor);
    if (result === 0) return;
    if (result !== -constants.errno.EAGAIN) throw CfsError.fromErrno(-result, `${drive} cannot be locked`);
    if (ui.nowMs() > endMs) throw new CfsError("BUSY", `another upgrade uses ${drive}`, { details: { next: "wait until it has ended" } });
    if (isFirst) ui.note(`another upgrade uses ${drive}; waiting for its end`);
    await delay(lockPollMs, undefined, { signal: ui.signal });
  }
}

export class Workplace {
  readonly #directory: string;
  readonly #guard: ChildProcess;
  readonly #guardEnded: Promise<unknown>;
  readonly #failed = new AbortController();
  #groups: readonly number[] = [];
  /** Aborts on Ctrl-C, and when a process has failed that the work needs. */
  readonly signal: AbortSignal;

  private constructor(directory: string, locks: readonly number[], signal: AbortSignal) {
    this.#directory = directory;
    this.signal = AbortSignal.any([signal, this.#failed.signal]);
    const stdio = ["pipe" as const, "ignore" as const, "ignore" as const, ...locks];
    const env = { PATH: process.env["PATH"] };
    this.#guard = spawn("/bin/sh", ["-c", guardScript, "cfs-upgrade-guard", directory], { stdio, env, detached: true, cwd: "/" });
    this.#guard.stdin?.on("error", (cause) => this.fail(new CfsError("IO", "the guard process of the upgrade has ended", { cause })));
    this.#guardEnded = once(this.#guard, "exit").catch((reason: unknown) => this.fail(reason));
  }

  static async open(newDrives: readonly string[], ui: Ui): Promise<Workplace> {
    using opened = new DisposableStack();
    const drives = newDrives.toSorted().map((path) => ({ path, descriptor: opened.adopt(openSync(path, "r"), closeSync) }));
    for (const { path, descriptor } of drives) await lock(descriptor, path, ui);
    // Not in /tmp, whose cleaners delete old files. The name is the same in each run, which so
    // finds the dead mounts that are left when the guard was killed too.
    const directory = `/run/cfs-upgrade-${await directoryKey(drives[0]?.path ?? "")}`;
    for (const mountpoint of [join(directory, "old"), join(directory, "new")]) {
      if (mountAt(mountpoint) !== null) await fuseUnmount(mountpoint, { lazy: true });
      mkdirSync(mountpoint, { recursive: true, mode: 0o700 });
    }
    const locks = drives.map(({ descriptor }) => descriptor);
    return new Workplace(directory, locks, ui.signal);
  }

  mountpoint(side: Side): string {
    return join(this.#directory, side);
  }

  fail(reason: unknown): void {
    this.#failed.abort(reason);
  }

  /** Rejects as soon as `signal` aborts, because calls on a mount without a server never return. */
  async unlessFailed<T>(work: Promise<T>): Promise<T> {
    const aborted = Promise.withResolvers<never>();
    const onAbort = (): void => aborted.reject(this.signal.reason);
    this.signal.addEventListener("abort", onAbort);
    if (this.signal.aborted) onAbort();
    try {
      return await Promise.race([aborted.promise, work]);
    } finally {
      this.signal.removeEventListener("abort", onAbort);
    }
  }

  launch({ name, words: [program = "", ...args], env, user, onOutput }: Launch): Child {
    this.signal.throwIfAborted();
    // No pipe: a process would end in the middle of its work if it logged after a kill of this one.
    const logPath = join(this.#directory, `${name}.log`);
    using opened = new DisposableStack();
    const log = opened.adopt(openSync(logPath, "w"), closeSync);
    const child = spawn(program, args, {
      stdio: ["ignore", "pipe", log],
      detached: true,
      cwd: "/",
      env: { ...process.env, ...env },
      ...user,
    });
    if (child.pid !== undefined) this.#setGroups([child.pid, ...this.#groups]);
    child.stdout?.setEncoding("utf8").on("data", onOutput);
    const ended = new Promise<string | null>((resolve) => {
      child.once("error", ({ message }) => resolve(`it cannot be started as user ${user?.uid ?? 0} (${message})`));
      child.once("close", (code, signal) => {
        this.#setGroups(this.#groups.filter((group) => group !== child.pid));
        if (code === 0 || this.signal.aborted) return resolve(code === 0 ? null : "it was stopped");
        const lines = readFileSync(logPath, "utf8").split("\n").filter(Boolean).slice(-logLinesMax);
        resolve([signal ?? `exit code ${code}`, ...lines].join("; "));
      });
    });
    return { ended, terminate: () => void child.kill("SIGTERM") };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.fail(new CfsError("INTERRUPTED", "the upgrade has ended"));
    this.#guard.stdin?.end();
    await this.#guardEnded;
  }

  #setGroups(groups: readonly number[]): void {
    this.#groups = groups;
    if (this.#guard.stdin?.writable === true) this.#guard.stdin.write(`${groups.join(" ")}\n`);
  }
}
