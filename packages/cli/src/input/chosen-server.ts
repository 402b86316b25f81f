/** `--server` and `--token`, as `cfs mount` and the gateways take them. */
import { homedir } from "node:os";
import { enrolMachine } from "@cfs/client";
import { CfsError } from "@cfs/core";
import { CredentialStore, parseToken } from "@cfs/trust";
import { type Command, Option } from "commander";
import type { Ui } from "../output/output.ts";
import { formatAddress, parseAddress, type ServerAddress } from "./parse.ts";
import { tokenText } from "./token-input.ts";

export function tokenOption(): Option {
  return new Option("--token <token>", "get a certificate for this machine first; - reads the token from stdin");
}

/** Trades a token for a certificate first. The token names the servers, unless `--server` does. */
export async function chosenServer(command: Command, ui: Ui): Promise<ServerAddress> {
  const { server: named, token: text } = command.opts<{ server: ServerAddress; token?: string }>();
  if (text === undefined) return named;
  const token = parseToken(await tokenText(text, ui.signal));
  const isNamed = command.getOptionValueSource("server") !== "default";
  const servers = isNamed ? [named, ...(named.others ?? [])] : token.addresses.map(parseAddress);
  // A user has one certificate for a cluster, and this may be the only one that can manage it.
  const kept = token.role === "client" ? new CredentialStore(homedir()).administratorPath(token.authority) : null;
  if (kept !== null) {
    const [first = named, ...others] = servers;
    const text = `the token stays unused, because it would replace the administrator's certificate in ${kept}`;
    if (command.name() !== "mount") throw new CfsError("EXISTS", text, { details: { next: "use --server instead, or another HOME" } });
    ui.note(`${text}; the mount has the rights of that certificate`);
    return { ...first, others };
  }
  const server = await enrolMachine({ token, servers, home: homedir(), signal: ui.signal });
  const option = `--server ${formatAddress(server)}`;
  const next = command.name() === "mount" ? `cfs mount ${option} DIR` : `${option} instead of --token`;
  ui.note(`this machine has a certificate of the cluster now; next time: ${next}`);
  return { ...server, others: servers.filter((other) => other !== server) };
}
