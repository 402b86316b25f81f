/**
 * The supervisor of a held mount. Other processes have the descriptors of such a mount too, so it
 * outlives its supervisor (docs/internals/hand-over.md).
 *
 * The kept changes lie in the hand-over, because the next supervisor may have another /dev/shm.
 * Invariant: the caller holds a lock, and shares it with the supervisor. A worker ends with its
 * supervisor. So whoever gets the lock knows that no worker runs.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { closeSync, mkdirSync, readdirSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { fuseMount, fuseUnmount, makeMemoryFile, supervisorPath } from "@cfs/native";
import { queryMount } from "./control-socket.ts";
import { checkMount, kernelOptions, whenServing } from "./mount.ts";
import type { MountOptions } from "./mount.ts";
import { runDirectory, supervisorSocket } from "./socket-paths.ts";
import { workerCommand } from "./worker-command.ts";

export interface MountDescriptors {
  readonly fuse: number;
  readonly handOver: number;
}

/** sync(2) of the whole machine would wait for as long as the mount has no worker. */
const whyNoSyncs = "it outlives its processes";
const lookMs = 20;
const endLooksMax = 100;

export class HeldSupervisor {
  /** Resolves when the supervisor has ended. `isMountOver` says whether another one must follow. */
  readonly ended: Promise<void>;
  readonly #mountpoint: string;
  readonly #child: ChildProcess;

  private constructor(
    { mountpoint, hasWriteBehind }: MountOptions,
    { fuse, handOver }: MountDescriptors,
    lockFd: number,
    how: "new" | "resume",
  ) {
    mkdirSync(runDirectory(), { recursive: true, mode: 0o700 });
    this.#mountpoint = mountpoint;
    this.#child = spawn(supervisorPath, [supervisorSocket(mountpoint), ...workerCommand(hasWriteBehind)], {
      stdio: ["ignore", "ignore", "inherit", fuse, how === "new" ? "ipc" : "ignore", "ignore", handOver, lockFd],
      env: { ...process.env, CFS_HELD: how },
      detached: true,
      cwd: "/",
    });
    this.ended = new Promise((resolve) => void this.#child.on("exit", () => resolve()).on("error", () => resolve()));
  }

  /** Mounts as root, and returns when the mount works. The caller owns the descriptors. */
  static async mount(
    options: MountOptions,
    lockFd: number,
    signal: AbortSignal,
  ): Promise<{ readonly descriptors: MountDescriptors; readonly supervisor: HeldSupervisor }> {
    const mountpoint = await checkMount(options);
    await using undo = new AsyncDisposableStack();
    const handOver = undo.adopt(makeMemoryFile(), closeSync);
    const fuse = await fuseMount(kernelOptions({ ...options, mountpoint }));
    undo.defer(() => fuseUnmount(mountpoint, { lazy: true }));
    const descriptors = { fuse: undo.adopt(fuse, closeSync), handOver };
    const supervisor = new HeldSupervisor({ ...options, mountpoint }, descriptors, lockFd, "new");
    undo.defer(() => supervisor.kill());
    await whenServing(supervisor.#child, { ...options, mountpoint }, { changesPath: null, whyNoSyncs }, signal);
    supervisor.#child.disconnect();
    undo.move();
    return { descriptors, supervisor };
  }

  /** Its first worker goes on as after the death of a worker, with the options of the mount. */
  static resume(options: MountOptions, descriptors: MountDescriptors, lockFd: number): HeldSupervisor {
    return new HeldSupervisor(options, descriptors, lockFd, "resume");
  }

  kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    return this.ended;
  }

  /**
   * Ends the supervisor and the worker of the mount at the mount point, which stays.
   *
   * A thread of a killed worker can wait for a request that only the next worker answers. Its
   * process namespace would never end then, and no next pod would start. So the supervisor stays
   * until a worker has ended with all its threads.
   */
  async stop(): Promise<void> {
    for (;;) {
      const answer = await queryMount({ mountpoint: this.#mountpoint, options: "" });
      const pid = answer.kind === "answers" && answer.status.pid === this.#child.pid ? answer.status.workerPid : undefined;
      // A paused supervisor reaps no worker, so its number stays valid.
      if (pid === undefined || !this.#child.kill("SIGSTOP") || threadCountOf(pid) === 0) break;
      process.kill(pid, "SIGKILL");
      for (let look = 0; look < endLooksMax && threadCountOf(pid) > 1; look++) await delay(lookMs);
      if (threadCountOf(pid) <= 1) break;
      this.#child.kill("SIGCONT");
      // The next worker frees it when it has a server.
      while (threadCountOf(pid) > 1 && this.#child.exitCode === null && this.#child.signalCode === null) await delay(lookMs);
    }
    await this.kill();
  }
}

/** 1 for a process that has ended and is not reaped. */
function threadCountOf(pid: number): number {
  try {
    return readdirSync(`/proc/${pid}/task`).length;
  } catch {
    // It is reaped.
    return 0;
  }
}
