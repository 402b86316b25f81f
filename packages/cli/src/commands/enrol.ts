/** `cfs enrol`: a certificate for a user who manages the cluster, and mounts nothing. */
import { homedir } from "node:os";
import { enrolMachine } from "@cfs/client";
import { CfsError, shellWord } from "@cfs/core";
import { CredentialStore, fingerprintOf, limitedRoleOf, parseToken } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";
import type { Command } from "commander";
import { type ServerFlags, serverOption } from "../admin/admin-client.ts";
import { type KerberosFlags, useTicket, withKerberosFlags } from "../input/kerberos-flags.ts";
import { formatAddress, parseAddress, UsageError } from "../input/parse.ts";
import { tokenText } from "../input/token-input.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface EnrolFlags extends ServerFlags, KerberosFlags {
  readonly token?: string;
  readonly replace?: true;
}

/** A user has one certificate for a cluster. Mounts would stop if a role took its place. */
function mustNotReplace(present: readonly ClientCredentials[], { replace }: EnrolFlags): void {
  if (replace === true || present.every(({ grants }) => limitedRoleOf(grants) !== null)) return;
  const next = "run it as another user; or add --replace, if no mount and no administrator needs that certificate";
  throw new CfsError("EXISTS", "this user has a certificate of the cluster already", { details: { next } });
}

/** Returns the server that has answered. */
async function enrol(flags: EnrolFlags, isServerNamed: boolean, { signal }: Ui): Promise<string> {
  const { server } = flags;
  const store = new CredentialStore(homedir());
  if (flags.token === undefined) {
    if (flags.kerberos === undefined && flags.kerberosHost === undefined) throw new UsageError("give either --token or --kerberos");
    mustNotReplace(
      store.candidates(server).map(({ credentials }) => credentials),
      flags,
    );
    await useTicket(server, flags, signal);
    return formatAddress(server);
  }
  const token = parseToken(await tokenText(flags.token, signal));
  mustNotReplace(
    store.all().filter(({ authorities }) => authorities.some((one) => fingerprintOf(one) === token.authority)),
    flags,
  );
  const servers = isServerNamed ? [server, ...(server.others ?? [])] : token.addresses.map(parseAddress);
  return formatAddress(await enrolMachine({ token, servers, home: homedir(), signal }));
}

export function enrolCommand(ui: Ui): Command {
  const command = newCommand({
    name: "enrol",
    description: "get a certificate for cfs admin and the dashboard, without a mount",
    examples: [
      ["cfs enrol --token TOKEN", "with the role of the token, such as viewer"],
      ["cfs enrol --kerberos --server files.example.com", "after kinit, with the role of your principal"],
    ],
  })
    .option("--token <token>", "from cfs admin token create; - reads it from stdin")
    .option("--replace", "also if this user has a certificate with which it can mount")
    .addOption(serverOption());
  return withKerberosFlags(command).action(async (flags: EnrolFlags) => {
    const server = await enrol(flags, command.getOptionValueSource("server") !== "default", ui);
    ui.result({ server }, () => {
      ui.print("this user has a certificate of the cluster now");
      ui.note(`next: export CFS_SERVER=${shellWord(server)}; cfs admin dashboard`);
    });
  });
}
