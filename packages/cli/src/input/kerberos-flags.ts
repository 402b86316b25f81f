/** `--kerberos`: a ticket in place of a token. */
import { homedir } from "node:os";
import { enrolByTicket } from "@cfs/client";
import { type Command, Option } from "commander";
import { flag, type ServerAddress, UsageError } from "./parse.ts";

export interface KerberosFlags {
  readonly kerberos?: true;
  readonly kerberosHost?: string;
}

/** HOST, or the principal cfs/HOST. */
export function parseKerberosHost(text: string): string {
  const host = /^(?:cfs[/@])?([\w.:-]{1,253})$/.exec(text.trim())?.[1];
  if (host !== undefined) return host;
  throw new UsageError(`"${text}" is not a host; for the principal cfs/files.example.com@EXAMPLE.COM, say files.example.com`);
}

export function withKerberosFlags(command: Command): Command {
  const host = new Option("--kerberos-host <host>", "the servers are cfs/HOST to Kerberos (default: their names in --server)");
  return command
    .addOption(new Option("--kerberos", "get a short-lived certificate with your Kerberos ticket first").conflicts("token"))
    .addOption(host.argParser(flag(parseKerberosHost)).conflicts("token"));
}

/** The saved certificate says how it is renewed, so the mount itself needs none of these flags. */
export async function useTicket(server: ServerAddress, { kerberos, kerberosHost }: KerberosFlags, signal: AbortSignal): Promise<void> {
  if (kerberos === undefined && kerberosHost === undefined) return;
  const servers = [server, ...(server.others ?? [])];
  await enrolByTicket({
    servers,
    hosts: kerberosHost === undefined ? servers.map(({ host }) => host) : [kerberosHost],
    home: homedir(),
    signal,
  });
}
