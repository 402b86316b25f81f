/** `cfs admin login-provider set|show|remove`: where people sign in, and the roles of groups. */
import type { LoginChangeReply, LoginProviderShowReply, RoleMapping } from "@cfs/api";
import { formatCount, shownText } from "@cfs/core";
import { checkedProvider } from "@cfs/trust";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { flag, parsePath, repeatedFlag, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { readFile } from "./admin-issuer.ts";
import { newCommand } from "./command.ts";

interface SetFlags extends ServerFlags {
  readonly issuer: string;
  readonly clientId: string;
  readonly map?: readonly RoleMapping[];
  readonly groupsClaim: string;
  readonly scope?: readonly string[];
  readonly ca?: string;
  readonly clientSecretFile?: string;
}

/** A group of LDAP has = in its name. */
export function parseMapping(text: string): RoleMapping {
  const at = text.lastIndexOf("=");
  if (at < 1) throw new UsageError("a mapping is GROUP=ROLE, such as storage-team=operator");
  const group = text.slice(0, at).trim();
  // In cn=admin,ou=groups=viewer, the same words are part of the group.
  if (/^(?!cn=|ou=)[^=]+=\s*(viewer|operator|admin|tenant-admin:[^,;\s]+)[,;\s]/i.test(group))
    throw new UsageError("this is a list of mappings; give --map for each one");
  const role = text.slice(at + 1).trim();
  return { group, role: role.replace(/^[^:]+/, (word) => word.toLowerCase()) };
}

/** Providers print their scopes as one list. */
export function scopesIn(lists: readonly string[]): string[] {
  return lists.flatMap((list) => list.match(/[^\s,]+/g) ?? []);
}

export function endedText({ endedCount }: LoginChangeReply): string {
  return `${endedCount === 0 ? "no login has" : endedCount === 1 ? "1 login has" : `${formatCount(endedCount)} logins have`} ended`;
}

function printProvider({ provider, redirectUris, silentServers, authority, address }: LoginProviderShowReply, ui: Ui): void {
  if (provider === null) ui.print("there is no login provider; see: cfs admin login-provider set --help");
  else {
    ui.print(`issuer        ${shownText(provider.issuer)}${provider.hasCa ? ", own CA" : ""}`);
    ui.print(`client        ${shownText(provider.clientId)}, ${provider.hasSecret ? "with" : "without"} a secret`);
    ui.print(`scopes        ${shownText(provider.scopes.join(" "))}`);
    ui.print(`groups claim  ${shownText(provider.groupsClaim)}`);
    ui.print("");
    ui.table(
      ["group", "role"],
      provider.mappings.map(({ group, role }) => [shownText(group), role]),
    );
    ui.print("");
    ui.print("people at a terminal run:");
    ui.print(`  cfs login --server ${address} --authority ${authority}`);
  }
  ui.print(
    redirectUris.length === 0 ? "no server has a dashboard; start one with --http" : "register these redirect URIs at the provider:",
  );
  for (const uri of redirectUris) ui.print(`  ${uri}`);
  if (silentServers.length > 0) ui.note(`the URIs of these servers are missing, because they do not answer: ${silentServers.join(", ")}`);
}

async function runSet(flags: SetFlags, ui: Ui): Promise<void> {
  const { issuer, clientId, groupsClaim, map: mappings = [] } = flags;
  const scopes = scopesIn(flags.scope ?? []);
  const clientSecret = readFile(flags.clientSecretFile, "a client secret").trim();
  const request = checkedProvider({ issuer, clientId, clientSecret, groupsClaim, scopes, mappings, ca: readFile(flags.ca, "a PEM file") });
  await withAdmin(flags.server, ui, async (admin) => {
    // Before the change, which may end the login of this very command.
    const shown = await admin.loginProviderShow({ withRedirects: true });
    const reply = { ...shown, ...(await admin.loginProviderSet(request)) };
    ui.result(reply, () => {
      printProvider(reply, ui);
      if (reply.endedCount > 0) ui.print(endedText(reply));
      for (const warning of reply.warnings) ui.note(warning);
    });
  });
}

async function runShow({ server }: ServerFlags, ui: Ui): Promise<void> {
  const reply = await withAdmin(server, ui, (admin) => admin.loginProviderShow({ withRedirects: true }));
  ui.result(reply, () => printProvider(reply, ui));
}

async function runRemove({ server }: ServerFlags, ui: Ui): Promise<void> {
  const reply = await withAdmin(server, ui, (admin) => admin.loginProviderRemove());
  ui.result(reply, () => {
    ui.print(reply.isChanged ? `the login provider is gone; ${endedText(reply)}` : "there is no login provider");
    for (const warning of reply.warnings) ui.note(warning);
  });
}

export function adminLoginProviderCommand(ui: Ui): Command {
  const example = [
    "cfs admin login-provider set --issuer https://id.example.org --client-id cfs --map storage=operator",
    "prints the URIs to register",
  ] as const;
  const set = newCommand({ name: "set", description: "replace all settings; logins end if their mapping goes", examples: [example] })
    .requiredOption("--issuer <url>", "exactly what its tokens have as iss")
    .requiredOption("--client-id <id>", "of cfs at the provider")
    .option("--map <group=role>", "viewer, operator, admin or tenant-admin:NAME; can be repeated", repeatedFlag(parseMapping))
    .option("--groups-claim <name>", "the claim with the groups; also a path such as realm_access.roles", "groups")
    .option("--scope <name>", "can be repeated (default: profile, email and groups, if the provider has them)", repeatedFlag(String))
    .option("--ca <file>", "the authorities of the provider (PEM; default: the usual ones)", flag(parsePath))
    .option("--client-secret-file <file>", "for a confidential client; no command shows it again", flag(parsePath));
  const show = newCommand({
    name: "show",
    description: "show the settings, the redirect URIs, and the command for people",
    examples: [["cfs admin login-provider show", "the URIs also before a provider is set"]],
  });
  const remove = newCommand({
    name: "remove",
    description: "remove the provider with its key rules, and end all logins",
    examples: [["cfs admin login-provider remove", "the certificates of machines stay"]],
  });
  return newCommand({
    name: "login-provider",
    description: "let people sign in with the logins of your company (OIDC)",
    examples: [example],
  })
    .addCommand(set.action((flags: SetFlags) => runSet(flags, ui)))
    .addCommand(show.action((flags: ServerFlags) => runShow(flags, ui)))
    .addCommand(remove.action((flags: ServerFlags) => runRemove(flags, ui)));
}
