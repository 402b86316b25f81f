/**
 * Reports the death of a whole mount to its servers.
 *
 * They see the same closed connection whether only the worker has ended or its supervisor too, and
 * wait for a restart. So a shell waits beside each worker, on a pipe that closes with it. If the
 * supervisor is gone then, it runs this program once more to say so.
 * Invariant: a notice that is late or lost only makes other mounts wait longer.
 */
import { spawn } from "node:child_process";
import { reportDeadSession } from "@cfs/client";
import type { DeadSession } from "@cfs/client";
import type { Logger } from "@cfs/core";
import { workerCommand } from "./worker-command.ts";

/** A line on the pipe calls the notice off. /proc may belong to another process namespace. */
const script = `
read -r line && exit
read -r stat < /proc/$1/stat
kill -0 $1 && case $stat in *") Z "*) ;; *) exit ;; esac
shift
exec "$@"`;

/** Close it when the session ends in order. */
export function startDeathNotice(supervisorPid: number, session: DeadSession, logger: Logger): { close(): void } {
  const { clientId, server, home, transport, isNetworkPrivate } = session;
  const command = [...workerCommand(), "--report-death", JSON.stringify({ clientId, server, home, transport, isNetworkPrivate })];
  const shell = spawn("/bin/sh", ["-c", script, "cfs-death-notice", String(supervisorPid), ...command], {
    cwd: "/",
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  const warn = ({ message }: Error): void => logger.warn("after kill -9 of this mount, others will wait longer", { reason: message });
  shell.on("error", warn).unref();
  shell.stdin.on("error", warn);
  return { close: () => void shell.stdin.end("\n") };
}

/** What the program does for `--report-death`. */
export function reportDeath(text: string): Promise<void> {
  return reportDeadSession(JSON.parse(text) as DeadSession);
}
