/**
 * Keeps winbindd running, which gives the users of the domain to all programs of the machine.
 *
 * Invariant: a machine has one winbindd. Of the processes that need it, the holder of a lock runs
 * it and changes the machine's password. The others take over when that one ends.
 */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, Periodic, systemClock } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { Daemon, signalProcess } from "../daemon.ts";
import { privateSettings } from "../samba-config.ts";
import { makeFolder, Samba } from "../samba.ts";
import { memberSettings } from "./domain-config.ts";
import { mustBeMember, secretsPath, takeLock, winbindDirectory } from "./domain-state.ts";
import { checkMachine, winbindAnswers } from "./machine-checks.ts";
import { rotateIfDue } from "./machine-password.ts";

const takingOver = { intervalMs: 1_000, failure: "winbindd cannot be started" };
const rotating = { intervalMs: 300_000, failure: "the password of this machine cannot be changed now" };
const startTimeoutMs = 120_000;

async function configureWinbind(isVerbose: boolean): Promise<Samba> {
  const samba = new Samba(winbindDirectory);
  // What a killed holder has left. It would remove the socket of its successor when it ends.
  const orphan = samba.pidOf("winbindd");
  signalProcess(orphan === null ? null : -orphan, "SIGKILL");
  signalProcess(samba.pidOf("samba-dcerpcd"), "SIGTERM");
  rmSync(winbindDirectory, { recursive: true, force: true, maxRetries: 5 });
  const settings = { ...privateSettings(winbindDirectory, winbindDirectory), ...memberSettings(mustBeMember()) };
  await samba.configure([["global", { ...settings, "log level": isVerbose ? 3 : 0 }]], secretsPath);
  // In this file winbindd would keep the groups of a user's last SMB login for ever, and give them
  // to NFS and mounts. No setting turns that off. Without the file, it asks the domain.
  mkdirSync(join(winbindDirectory, "lock/netsamlogon_cache.tdb"));
  // libnss_winbind has the path of the socket built in.
  makeFolder("/run/samba", 0o755);
  return samba;
}

/** Resolves when winbindd answers. That needs no domain controller. */
export async function startNameService(logger: Logger, isVerbose: boolean, signal: AbortSignal): Promise<AsyncDisposable> {
  await checkMachine();
  await using owner = new AsyncDisposableStack();
  const held = owner.use(new AsyncDisposableStack());
  const parts = { clock: systemClock(), logger };
  const takeOver = async (): Promise<"done" | undefined> => {
    await using taken = new AsyncDisposableStack();
    if (taken.use(takeLock("winbindd")) === null) return undefined;
    taken.use(new Daemon("winbindd", await configureWinbind(isVerbose), logger));
    taken.adopt(new Periodic(parts, rotating, () => rotateIfDue(logger)), (work) => work.close()).start(0);
    held.use(taken.move());
    return "done";
  };
  if ((await takeOver()) !== "done") owner.adopt(new Periodic(parts, takingOver, takeOver), (work) => work.close()).start();
  for (const beginMs = performance.now(); !(await winbindAnswers()); await delay(250, undefined, { signal })) {
    if (performance.now() - beginMs < startTimeoutMs) continue;
    throw new CfsError("IO", "winbindd has not started", { details: { next: "see more with --log-level debug" } });
  }
  return owner.move();
}
