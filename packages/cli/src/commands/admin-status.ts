/**
 * `cfs admin status`: the verdict on one screen, or every figure. It also answers when no server
 * serves.
 */
import type { StatusReply, Verdict } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { type Command, Option } from "commander";
import { type AdminClient, defaultServer, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { detailsOf, printConnections, printStatus } from "../admin/server-status.ts";
import { describeFailure, exitCodes } from "../exit.ts";
import type { ExitCode } from "../exit.ts";
import { printFirstScreen, printVerdict } from "../insight/first-screen.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface StatusFlags extends ServerFlags {
  readonly long?: true;
  readonly connections?: true;
}

interface Unserved {
  readonly failure: CfsError;
  readonly verdict: Verdict;
}

async function ask(admin: AdminClient): Promise<StatusReply | Unserved> {
  try {
    return await admin.status();
  } catch (failure) {
    if (!(failure instanceof CfsError) || failure.code !== "UNREACHABLE") throw failure;
    // A server of an older release has no more to say.
    const { verdict } = await admin.health().catch(() => Promise.reject(failure));
    return verdict.isServing ? admin.status() : { failure, verdict };
  }
}

/** Scripts know this case as a failure, so the error and its exit code stay beside the verdict. */
function reportUnserved(address: string, { failure, verdict }: Unserved, ui: Ui): ExitCode {
  const { code, message, next = "" } = describeFailure(failure) ?? {};
  ui.result({ error: { code, message, next }, verdict }, () => {
    printVerdict(address, verdict, ui);
    ui.print();
    ui.print("programs wait until a server serves; what has happened: cfs admin events");
  });
  if (!ui.isJson) throw failure;
  return exitCodes.failed;
}

export async function runAdminStatus({ server, long, connections }: StatusFlags, ui: Ui): Promise<ExitCode> {
  // Who names a server may want to know whether just that one runs.
  const options = { mayAskAny: server === defaultServer };
  const [status, address] = await withAdmin(server, ui, async (admin) => [await ask(admin), admin.address] as const, options);
  if ("failure" in status) return reportUnserved(address, status, ui);
  ui.result(status, () => (connections ? printConnections(status, ui) : (long ? printStatus : printFirstScreen)(address, status, ui)));
  return detailsOf(status).health.level === "ok" ? exitCodes.ok : exitCodes.unhealthy;
}

export function adminStatusCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "status",
    description: "show the health with its reasons and next steps, and what may fail now",
    examples: [
      ["cfs admin status", "the exit code is 3 if something is not healthy"],
      ["cfs admin status --long", "also each server, drive and mount, and the background work"],
      ["cfs admin status --json | jq .verdict", "the same for scripts"],
      ["cfs admin status --connections", "which connections use RDMA, and why the others do not"],
    ],
  })
    .addOption(new Option("-l, --long", "show every figure").conflicts("connections"))
    .option("--connections", "list each connection with its transport instead")
    .action(async (flags: StatusFlags) => {
      ended.exitCode = await runAdminStatus(flags, ui);
    });
}
