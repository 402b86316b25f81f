/**
 * `cfs mount --upgrade`: both sides. They belong to different releases, so this exchange stays.
 *
 * The caller sends the command of its worker over the control socket. The old worker runs it with
 * `--check` and its own configuration. If that succeeds, it ends. Otherwise it answers why not.
 */
import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { connectGateway } from "@cfs/client";
import { CfsError, jsonLogger, shellWord } from "@cfs/core";
import { acceptFirstServer, acceptServerUsers } from "@cfs/rpc";
import { handOverVersion, mustKnowHandOver } from "@cfs/vfs";
import { holdMount, queryMount } from "./control-socket.ts";
import type { MountStatus } from "./control-socket.ts";
import { mountNamed } from "./mount.ts";
import { workerCommand } from "./worker-command.ts";
import type { WorkerConfig } from "./worker.ts";

/** The argument of `--check`, as JSON. */
interface UpgradeCheck {
  readonly handOverVersion: number;
  readonly config: WorkerConfig;
}

const checkMs = 120_000;
const upgradeMs = 300_000;
const pollMs = 50;

/** Throws unless the program loads, reads this hand-over, and is let in by the server. */
export function checkSuccessor([program = "", ...words]: readonly string[], config: WorkerConfig): Promise<void> {
  const check: UpgradeCheck = { handOverVersion, config };
  return new Promise((pass, fail) => {
    execFile(
      program,
      [...words, "--check", JSON.stringify(check)],
      { timeout: checkMs, killSignal: "SIGKILL" },
      (error, stdout, stderr) => {
        if (error === null) return pass();
        const why = stdout.trim() || (/^\w*Error\b.*/m.exec(stderr)?.[0] ?? `${program} ended with ${error.signal ?? error.code}`);
        fail(new CfsError("IO", `the new worker cannot start: ${why}`));
      },
    );
  });
}

/**
 * A mount of 0.5.0 did not look at the user of its server. It keeps the one that it has now, and
 * `onCompleted` passes that on to later workers.
 */
export function keepServerUser(config: WorkerConfig, onCompleted: (config: WorkerConfig) => void): void {
  if (config.serverUids === undefined) acceptFirstServer((uid) => onCompleted({ ...config, serverUids: [uid] }));
  else acceptServerUsers(config.serverUids);
}

/** What the new program does for `--check`. A server of an older release would never let it in. */
export async function checkTakeOver(text: string): Promise<void> {
  const { handOverVersion: version, config } = JSON.parse(text) as UpgradeCheck;
  mustKnowHandOver(version);
  keepServerUser(config, () => undefined);
  const logger = jsonLogger(() => undefined, "error");
  try {
    await (await connectGateway(logger, { ...config, name: "cfs mount --upgrade", settings: { isReadOnly: true } })).close();
  } catch (reason) {
    // The mount has the file system to itself. The server says that after it has checked the
    // version.
    if (CfsError.from(reason).code !== "BUSY") throw reason;
  }
}

/** Returns when the new worker serves. */
export async function upgradeMount(
  path: string,
  addsWriteBehind: boolean,
  signal: AbortSignal,
): Promise<{ before: MountStatus; after: MountStatus }> {
  const mount = mountNamed(resolve(path), "upgrade that: cfs mount --upgrade");
  const failure = (code: CfsError["code"], why: string, next: string): CfsError =>
    new CfsError(code, `${mount.mountpoint} was not upgraded: ${why}`, { details: { next } });
  const again = `unmount it, then mount again: cfs umount ${shellWord(mount.mountpoint)}`;
  using stack = new DisposableStack();
  const { answer, ended, order } = stack.adopt(await holdMount(mount), (held) => held.release());
  if (answer.kind === "hidden") throw failure("ACCESS_DENIED", `it belongs to user ${answer.ownerUid}`, "run this as that user");
  if (answer.kind === "dead") throw failure("IO", "its process has ended", again);
  if (answer.kind === "silent") throw failure("BUSY", "it does not answer", "try again in a moment");
  const before = answer.status;
  if ((before.workerPid ?? before.pid) === before.pid && before.state !== "starting")
    throw failure("NOT_SUPPORTED", "it has no supervisor", again);
  if (before.state !== "connected") throw failure("BUSY", `it is ${before.state}`, "try again when it is connected: cfs status");
  order({ upgrade: workerCommand(addsWriteBehind) });
  for (const untilMs = performance.now() + upgradeMs; performance.now() < untilMs;) {
    await delay(pollMs, undefined, { signal });
    const last = await Promise.race([ended, Promise.resolve("runs" as const)]);
    if (last === "runs") continue;
    if (last !== null) throw failure("IO", last.failure || "it was unmounted", "nothing has changed; see: cfs status");
    const now = await queryMount(mount);
    if (now.kind === "dead") throw failure("IO", "its process has ended", again);
    if (now.kind !== "answers" || now.status.state !== "connected") continue;
    if (now.status.upgradeCount !== before.upgradeCount) return { before, after: now.status };
    throw failure("IO", `the new worker has ended (${now.status.lastRestart?.cause})`, "the mount goes on as before; see its log");
  }
  throw failure("TIMED_OUT", `no new worker serves after ${upgradeMs / 1000} s`, "see: cfs status");
}
