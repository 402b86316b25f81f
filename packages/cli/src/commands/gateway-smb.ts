/** `cfs gateway smb`: serves a directory of a cfs server with the Samba of this machine. */
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import { withCacheFlags } from "../input/cache-flags.ts";
import { chosenServer, tokenOption } from "../input/chosen-server.ts";
import { httpOption } from "../input/http-option.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parsePath, repeatedFlag, UsageError } from "../input/parse.ts";
import { parseListen, parseNetwork, parseStopTimeout } from "../nfs/values.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import type * as Actions from "../smb/actions.ts";
import { newCommand } from "./command.ts";
import { domainCommands } from "./gateway-smb-domain.ts";

async function actions(): Promise<typeof Actions> {
  const loaded = await import("../smb/actions.ts");
  loaded.mustBeRoot();
  return loaded;
}

export function smbGatewayCommand(ui: Ui, ended: Ended): Command {
  const command = newCommand({
    name: "smb",
    description: "serve a directory of a cfs server over SMB, with Samba",
    examples: [
      ["cfs gateway smb /team --guest", "serve /team to this machine, without passwords"],
      ["cfs gateway smb user add ada", "give the account ada a password for SMB"],
      ["cfs gateway smb /team --listen 0.0.0.0", "serve these users on other machines"],
      ["cfs gateway smb join corp.example.com", "let the users of an Active Directory in"],
    ],
  })
    .argument("[directory]", "a path inside a cfs mount of this machine, or one from the root of the file system", flag(parsePath))
    .option("--guest", "let anybody in, as the directory's owner, or as nobody if root owns it")
    .option(
      "--listen <address>",
      "HOST:PORT, HOST or PORT (default: 127.0.0.1:445)",
      flag((text) => parseListen(text, 445)),
    )
    .option("--allow <network>", "let only this machine and this address or network in; can be repeated", repeatedFlag(parseNetwork))
    .option("--name <name>", "the name of the share (default: that of the directory, or cfs)")
    .option("--ro", "read only")
    .addOption(new Option("--encrypt", "refuse clients that do not encrypt").conflicts("guest"))
    .option("--keytab <file>", "also accept Kerberos tickets, with the key of cifs/HOST in this file", flag(parsePath))
    .option("--change-ids", "in a domain: serve a directory whose files got their ids by another rule")
    .option("--oplocks", "let clients cache files; only safe if nothing but this gateway uses the directory")
    .option("--no-module", "do without cfs-samba-vfs.so, also if it is installed")
    .addOption(serverOption())
    .addOption(tokenOption())
    .addOption(httpOption())
    .option("--state <directory>", "where the passwords are", flag(parsePath), "/var/lib/cfs-smb")
    .option("--stop-timeout <duration>", "how long a stop waits for the servers (default: 30s)", flag(parseStopTimeout))
    .addOption(logLevelOption());
  const flags = (): Actions.SmbFlags => command.opts<Actions.SmbFlags>();
  for (const child of [userCommand(flags, ui), ...clientCommands(flags, ui), ...domainCommands(flags, ui, ended)])
    command.addCommand(child);
  return withCacheFlags(command).action(async (directory: string | undefined) => {
    if (directory === undefined) throw new UsageError("the directory is missing", "name one, or / for all: cfs gateway smb /team");
    await (await actions()).serve(directory, await chosenServer(command, ui), flags(), ui);
  });
}

function userCommand(flags: () => Actions.SmbFlags, ui: Ui): Command {
  const add = newCommand({
    name: "add",
    description: "give an account of this machine a password for SMB, or a new one",
    examples: [
      ["cfs gateway smb user add ada", "asks for the password"],
      ["cfs gateway smb user add ada < password.txt", "reads it from stdin"],
    ],
  })
    .argument("<name>", "the account")
    .action(async (name: string) => (await actions()).addUser(name.trim(), flags(), ui));
  const list = newCommand({
    name: "list",
    description: "list the users who have a password",
    examples: [["cfs gateway smb user list", "with their uids; --state works too"]],
  }).action(async () => (await actions()).listUsers(flags(), ui));
  const remove = newCommand({
    name: "remove",
    description: "take the password of a user away",
    examples: [["cfs gateway smb user remove ada", "the account and its files stay"]],
  })
    .argument("<name>", "the user")
    .action(async (name: string) => (await actions()).removeUser(name.trim(), flags(), ui));
  const examples = [["cfs gateway smb user add ada", "it counts at once for running gateways"]] as const;
  return newCommand({ name: "user", description: "manage who may log in", examples }).addCommand(add).addCommand(list).addCommand(remove);
}

function clientCommands(flags: () => Actions.SmbFlags, ui: Ui): Command[] {
  return [
    newCommand({
      name: "clients",
      description: "list the clients of the running gateways",
      examples: [
        ["cfs gateway smb clients", "of all gateways on this machine"],
        ["cfs gateway smb clients --listen 1445", "of those on one port"],
      ],
    }).action(async () => (await actions()).showClients(flags(), ui)),
    newCommand({
      name: "disconnect",
      description: "close the connections of a client and release its locks",
      examples: [["cfs gateway smb disconnect 192.168.1.7", "for a machine that has died with open files"]],
    })
      .argument("<client>", "an address or a user, as the list of clients shows them")
      .action(async (who: string) => (await actions()).disconnect(who.trim(), flags(), ui)),
  ];
}
