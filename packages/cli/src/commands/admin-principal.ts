/** `cfs admin principal allow|deny|remove|list`: who may mount with a ticket of Kerberos. */
import type { PrincipalSetRequest } from "@cfs/api";
import { isTenantGrant, shownText } from "@cfs/core";
import { limitedRoleOf } from "@cfs/trust";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { lostText, ruleCells } from "../admin/trust-tables.ts";
import { flag } from "../input/parse.ts";
import { hasSmallRealm, parsePrincipals, smallRealmNote } from "../input/principal.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { tenantsBehind } from "./admin-tenant.ts";
import { type GrantFlags, grantOption, grantsOf } from "./admin-token.ts";
import { newCommand } from "./command.ts";

/** A rule with a typo is valid and fits nobody, so the answer says what it has done. */
async function runDeny(pattern: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const rule: PrincipalSetRequest = { pattern, grants: [], isDenied: true };
  const lostCount = await withAdmin(server, ui, async (admin) => {
    const machineCount = async (): Promise<number> => (await admin.principalList()).rules.reduce((sum, { machines }) => sum + machines, 0);
    const before = await machineCount();
    await admin.principalSet(rule);
    return before - (await machineCount());
  });
  ui.result(rule, () => ui.print(`${shownText(pattern)} is denied; ${lostText(lostCount)}`));
  if (lostCount <= 0) ui.note("capitals matter, and a narrower rule comes first; see: cfs admin principal list");
}

async function runAllow(pattern: string, flags: GrantFlags, ui: Ui): Promise<void> {
  const [{ server }, grants] = [flags, await grantsOf(flags, ui)];
  const rule: PrincipalSetRequest = { pattern, grants, isDenied: false };
  await withAdmin(server, ui, (admin) => admin.principalSet(rule));
  const role = limitedRoleOf(grants);
  const right =
    role === null ? "may mount: cfs mount --kerberos --server HOST DIR" : `has the role ${role}: cfs enrol --kerberos --server HOST`;
  ui.result(rule, () => ui.print(`${shownText(pattern)} ${right}`));
  if (hasSmallRealm(pattern)) ui.note(smallRealmNote);
}

async function runRemove(pattern: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  await withAdmin(server, ui, (admin) => admin.principalRemove({ pattern }));
  ui.result({ pattern }, () => ui.print(`the rule ${shownText(pattern)} is gone; the other rules decide about its principals now`));
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { rules } = await withAdmin(server, ui, (admin) => admin.principalList());
  const tenants = await tenantsBehind(rules, { server }, ui);
  ui.result({ rules }, () => {
    if (rules.length === 0) return ui.print("no principal may mount; allow one: cfs admin principal allow NAME@REALM --grant ids:UID-UID");
    ui.table(
      ["principal", "access", "grants", right("machines")],
      rules.map((rule) => ruleCells(rule, tenants)),
    );
    // 0.5.0 stored such rules, and their mounts must outlast an upgrade.
    for (const { pattern } of rules.filter(({ isDenied, grants }) => !isDenied && grants.every(isTenantGrant)))
      ui.note(`${shownText(pattern)} can act as any user but root; allow it again with --grant ids:FIRST-LAST`);
  });
}

function ruleCommand(texts: Parameters<typeof newCommand>[0]): Command {
  return newCommand(texts).argument("<principal>", "NAME@REALM; * stands for any text without a slash", flag(parsePrincipals));
}

export function adminPrincipalCommand(ui: Ui): Command {
  const allow = ruleCommand({
    name: "allow",
    description: "let principals mount with these grants; mounts that lose a right end",
    examples: [
      ["cfs admin principal allow alice@EXAMPLE.COM --grant ids:1000-1000", "one person, as one user and group"],
      ["cfs admin principal allow 'host/*@EXAMPLE.COM' --grant root", "all machines of a realm"],
    ],
  });
  const deny = ruleCommand({
    name: "deny",
    description: "keep principals out that a wider rule allows, and end their mounts",
    examples: [["cfs admin principal deny host/laptop.example.com@EXAMPLE.COM", "a machine that was lost"]],
  });
  const remove = ruleCommand({
    name: "remove",
    description: "remove a rule; mounts that lose a right end",
    examples: [["cfs admin principal remove alice@EXAMPLE.COM", "name it as the list shows it"]],
  });
  const list = newCommand({
    name: "list",
    description: "list the rules, and how many machines use each",
    examples: [["cfs admin principal list", "cfs admin client list shows the machines themselves"]],
  });
  allow.addOption(grantOption()).option("--tenant <name>", "they reach only the directory of this tenant");
  return newCommand({
    name: "principal",
    description: "say who may mount with a Kerberos ticket",
    examples: [["cfs admin principal allow alice@EXAMPLE.COM --grant ids:1000-1000", "then she can use: cfs mount --kerberos"]],
  })
    .addCommand(allow.action((pattern: string, flags: GrantFlags) => runAllow(pattern, flags, ui)))
    .addCommand(deny.action((pattern: string, flags: ServerFlags) => runDeny(pattern, flags, ui)))
    .addCommand(remove.action((pattern: string, flags: ServerFlags) => runRemove(pattern, flags, ui)))
    .addCommand(list.action((flags: ServerFlags) => runList(flags, ui)));
}
