/**
 * `cfs gateway smb join`, `leave` and `domain`: the membership of a machine in Active Directory.
 */
import { type Command, Option } from "commander";
import { exitCodes } from "../exit.ts";
import { flag, parsePath } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import type { SmbFlags } from "../smb/actions.ts";
import type * as Actions from "../smb/domain-actions.ts";
import { newCommand } from "./command.ts";

async function actions(): Promise<typeof Actions> {
  (await import("../smb/actions.ts")).mustBeRoot();
  return import("../smb/domain-actions.ts");
}

function userOption(): Option {
  return new Option("--user <name>", "a user of the domain who may manage computers").default("Administrator");
}

function joinCommand(ui: Ui): Command {
  const command = newCommand({
    name: "join",
    description: "make this machine a member of an Active Directory, for SMB, NFS and mounts",
    examples: [
      ["cfs gateway smb join corp.example.com", "asks for the password of Administrator"],
      ["cfs gateway smb join corp.example.com --user ada < password.txt", "reads it from stdin"],
      ["cfs gateway smb join corp.example.com --ids rfc2307", "use the ids that the domain stores"],
    ],
  })
    .argument("<domain>", "its name in DNS")
    .addOption(userOption())
    .option("--computer <name>", "the name of this machine in the domain (default: its host name)")
    .option("--ou <path>", "the organizational unit of its account, such as Servers/Storage")
    .addOption(
      new Option("--ids <rule>", "compute ids from SIDs, or read uidNumber and gidNumber").choices(["rid", "rfc2307"]).default("rid"),
    )
    .option("--id-range <first-last>", "the same on all machines (default: 1000000-999999999; from 10000 with rfc2307)")
    .option("--reuse-account", "take a computer account that exists; whoever has used it is locked out")
    .option("--change-ids", "join although this machine had other ids before");
  // The parent has --change-ids too, and takes it.
  return command.action(async (domain: string) => (await actions()).join(domain, command.optsWithGlobals<Actions.JoinFlags>(), ui));
}

function leaveCommand(ui: Ui): Command {
  return newCommand({
    name: "leave",
    description: "take this machine out of its Active Directory; files keep their ids",
    examples: [
      ["cfs gateway smb leave", "asks for the password of Administrator"],
      ["cfs gateway smb leave --local", "if the domain is gone, or refuses this machine"],
    ],
  })
    .addOption(userOption())
    .addOption(new Option("--local", "only delete the keys on this machine; the domain keeps the account").conflicts("user"))
    .action(async (flags: Actions.LeaveFlags) => (await actions()).leave(flags, ui));
}

export function domainCommands(flags: () => SmbFlags, ui: Ui, ended: Ended): Command[] {
  const status = newCommand({
    name: "status",
    description: "show the membership, and try whether it works",
    examples: [
      ["cfs gateway smb domain status", "checks DNS, the clock, the account and winbindd"],
      ["cfs gateway smb domain status /mnt/cfs/team", "also compares the ids with those of a share"],
    ],
  })
    .argument("[directory]", "the top directory of an SMB share, on a mount", flag(parsePath))
    .action(async (directory: string | undefined) => {
      if (!(await (await actions()).showStatus(directory ?? null, ui))) ended.exitCode = exitCodes.unhealthy;
    });
  const run = newCommand({
    name: "run",
    description: "give this machine the users of the domain, without serving SMB",
    examples: [["cfs gateway smb domain run", "for mounts and NFS; the unit cfs-domain does this"]],
  }).action(async () => (await actions()).runNames(flags().logLevel, ui));
  const rotate = newCommand({
    name: "rotate",
    description: "give the account of this machine a new password and keytab",
    examples: [["cfs gateway smb domain rotate", "a running member does this every 30 days"]],
  }).action(async () => (await actions()).rotate(ui));
  const examples = [["cfs gateway smb domain status", "says what is wrong, and what to do"]] as const;
  const domain = newCommand({ name: "domain", description: "check and keep the membership in an Active Directory", examples });
  return [joinCommand(ui), leaveCommand(ui), domain.addCommand(status).addCommand(run).addCommand(rotate)];
}
