/** The user `cfs`, who runs the server. The packages bring it; elsewhere it is created here. */
import { realpathSync, statSync } from "node:fs";
import { CfsError, shellWord } from "@cfs/core";
import { belongToCluster, serviceHome } from "@cfs/trust";
import { mustRun, runProgram, type RunOptions } from "./run-program.ts";

export type ServiceUser = NonNullable<RunOptions["user"]>;

const name = "cfs";

/** The path that starts this program. The launcher `cfs` names itself. */
export function ownProgram(): string {
  const program = process.env["CFS_PROGRAM"];
  if (program !== undefined) return program;
  throw new CfsError("NOT_FOUND", "the path of cfs is not known", { details: { next: "start it by the script cfs, not by node" } });
}

export async function findUser(signal: AbortSignal): Promise<ServiceUser | null> {
  const { code, out } = await runProgram(["getent", "passwd", name], { signal });
  const [, , uid, gid] = out.split(":");
  return code === 0 ? { uid: Number(uid), gid: Number(gid), home: serviceHome } : null;
}

/** Creates the user and its home where they are missing, and checks that it can run cfs. */
export async function serviceUser(signal: AbortSignal): Promise<ServiceUser> {
  const program = ownProgram();
  const next = "install the package, or move cfs to a place such as /opt/cfs that every user may read";
  if (/^\/(?:home|root|tmp|var\/tmp|run\/user)\//.test(realpathSync(program)))
    throw new CfsError("ACCESS_DENIED", `cfs is installed at ${program}, which the unit hides from the server`, { details: { next } });
  if ((await findUser(signal)) === null) {
    const hasGroup = (await runProgram(["getent", "group", name], { signal })).code === 0;
    const group = hasGroup ? ["--gid", name] : ["--user-group"];
    await mustRun(["useradd", "--system", ...group, "--home-dir", serviceHome, "--shell", "/usr/sbin/nologin", name], signal);
  }
  const user = await findUser(signal);
  if (user === null)
    throw new CfsError("NOT_FOUND", `getent does not find the user ${name}`, { details: { next: "see /etc/nsswitch.conf" } });
  await mustRun(["install", "-d", "-m", "700", "-o", String(user.uid), "-g", String(user.gid), serviceHome], signal);
  const { code, err } = await runProgram([program, "--version"], { signal, user });
  if (code !== 0) throw new CfsError("ACCESS_DENIED", `the user ${name} cannot run ${program}: ${err.trim()}`, { details: { next } });
  return user;
}

/**
 * The caller has checked that each directory is empty or a drive, so nothing else changes hands.
 */
export async function giveDrives(data: readonly string[], user: ServiceUser, signal: AbortSignal): Promise<void> {
  const foreign = data.find((path) => belongToCluster([path]) && statSync(`${path}/identity.json`).uid !== user.uid);
  if (foreign !== undefined) {
    const next = `stop it, copy its ~/.cfs to ${serviceHome}, and run: chown -R cfs: ${[serviceHome, ...data].map(shellWord).join(" ")}`;
    throw new CfsError("EXISTS", `${foreign} belongs to a server of a cluster that another user runs`, { details: { next } });
  }
  for (const path of data.map((one) => realpathSync(one))) {
    // Once the directory is that user's, root follows no name in it. chown changes it last.
    if (statSync(path).uid !== user.uid) {
      await mustRun(["chmod", "700", path], signal);
      await mustRun(["chown", "-R", "-P", `${user.uid}:${user.gid}`, path], signal);
    }
    if ((await runProgram(["test", "-w", path], { signal, user })).code === 0) continue;
    throw new CfsError("ACCESS_DENIED", `the user ${name} cannot reach ${path}`, {
      details: { next: `let it pass the directories above (chmod o+x), which this shows: namei -l ${shellWord(path)}` },
    });
  }
}
