/** `cfs admin issuer set|allow|deny|list|remove`: whose identity tokens (OIDC) let a machine in. */
import type { IssuerInfo } from "@cfs/api";
import { formatCount, readConfigText, shownText } from "@cfs/core";
import { checkedIssuer, subjectProblem } from "@cfs/trust";
import { type Command, Option } from "commander";
import { type AdminClient, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { lostText, ruleCells } from "../admin/trust-tables.ts";
import { flag, parsePath, UsageError } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { tenantsBehind } from "./admin-tenant.ts";
import { type GrantFlags, grantOption, grantsOf } from "./admin-token.ts";
import { newCommand } from "./command.ts";

interface SetFlags extends ServerFlags {
  readonly url: string;
  readonly audience: string;
  readonly keys?: string;
  readonly keysUrl?: string;
  readonly ca?: string;
}

function parseSubject(text: string): string {
  const problem = subjectProblem(text);
  if (problem !== null) throw new UsageError(problem);
  return text;
}

export function readFile(path: string | undefined, what: string): string {
  const text = path === undefined ? "" : readConfigText(path, what);
  if (path !== undefined && text.trim() === "") throw new UsageError(`${shownText(path)} is empty`, `give ${what}`);
  return text;
}

/** Also counts the machines that lose access by the change. */
function changing<Reply>(
  { server }: ServerFlags,
  ui: Ui,
  change: (admin: AdminClient) => Promise<Reply>,
): Promise<{ readonly reply: Reply; readonly lostCount: number }> {
  return withAdmin(server, ui, async (admin) => {
    const machineCount = async (): Promise<number> =>
      (await admin.issuerList()).issuers.flatMap(({ rules }) => rules).reduce((sum, { machines }) => sum + machines, 0);
    const before = await machineCount();
    const reply = await change(admin);
    return { reply, lostCount: Math.max(0, before - (await machineCount())) };
  });
}

async function runSet(name: string, flags: SetFlags, ui: Ui): Promise<void> {
  const { url, audience, keysUrl = "" } = flags;
  // Checked here too, so that a private key in a wrong file stays on this machine.
  const settings = checkedIssuer({
    name,
    url,
    audience,
    keysUrl,
    keys: readFile(flags.keys, "a JWKS"),
    ca: readFile(flags.ca, "a PEM file"),
  });
  const { lostCount } = await changing(flags, ui, (admin) => admin.issuerSet(settings));
  ui.result({ name, url, audience, keysUrl, lostCount }, () => {
    ui.print(`${name} is the issuer ${shownText(url)}${lostCount > 0 ? `; ${lostText(lostCount)}` : ""}`);
    if (flags.keys !== undefined)
      ui.note("repeat this before the issuer signs with a new key; without --keys, the servers follow by themselves");
    ui.note(`its rules say who gets in: cfs admin issuer allow ${name} SUBJECT`);
  });
}

async function runRule(issuer: string, pattern: string, isDenied: boolean, flags: GrantFlags, ui: Ui): Promise<void> {
  const rule = { issuer, pattern, grants: await grantsOf(flags, ui), isDenied };
  const { lostCount } = await changing(flags, ui, (admin) => admin.issuerRuleSet(rule));
  const lost = isDenied || lostCount > 0 ? `; ${lostText(lostCount)}` : "";
  ui.result({ ...rule, lostCount }, () => ui.print(`${shownText(pattern)} of ${issuer} is ${isDenied ? "denied" : "allowed"}${lost}`));
  if (!isDenied && pattern === "*") ui.note("everybody gets in to whom this issuer gives a token; a public issuer gives one to anybody");
}

async function runRemove(issuer: string, pattern: string | undefined, flags: ServerFlags, ui: Ui): Promise<void> {
  const { reply, lostCount } = await changing(flags, ui, (admin) => admin.issuerRemove({ issuer, pattern }));
  const what = shownText(pattern === undefined ? `issuer ${issuer}` : `rule ${pattern} of ${issuer}`);
  ui.result({ issuer, pattern, ...reply, lostCount }, () =>
    ui.print(reply.wasThere ? `the ${what} is gone; ${lostText(lostCount)}` : `there is no ${what}; see: cfs admin issuer list`),
  );
}

function keysText({ storedKeys, keysUrl, hasCa }: IssuerInfo): string {
  return storedKeys > 0 ? `${formatCount(storedKeys)} stored` : `${shownText(keysUrl) || "by discovery"}${hasCa ? ", own CA" : ""}`;
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { issuers } = await withAdmin(server, ui, (admin) => admin.issuerList());
  const rules = issuers.flatMap(({ name, rules: own }) => own.map((rule) => ({ ...rule, name })));
  const tenants = await tenantsBehind(rules, { server }, ui);
  ui.result({ issuers }, () => {
    if (issuers.length === 0) return ui.print("there are no issuers; add one: cfs admin issuer set NAME --url URL --audience cfs");
    ui.table(
      ["issuer", "url", "audience", "keys"],
      issuers.map((one) => [one.name, shownText(one.url), shownText(one.audience), keysText(one)]),
    );
    if (rules.length === 0) return ui.note("no subject may come in; allow one: cfs admin issuer allow NAME SUBJECT");
    ui.print("");
    ui.table(
      ["issuer", "subject", "access", "grants", right("machines")],
      rules.map((rule) => [rule.name, ...ruleCells(rule, tenants)]),
    );
  });
}

function setCommand(ui: Ui): Command {
  return newCommand({
    name: "set",
    description: "add an issuer, or replace its settings; its rules stay",
    examples: [
      ["cfs admin issuer set k8s --url https://oidc.example.org --audience cfs", "the servers fetch its keys"],
      ["cfs admin issuer set k8s --url https://kubernetes.default.svc --audience cfs --keys jwks.json", "they need not reach it"],
    ],
  })
    .argument("<name>", "your name for the issuer")
    .requiredOption("--url <issuer>", "exactly what its tokens have as iss")
    .requiredOption("--audience <text>", "what tokens for this cluster have as aud")
    .addOption(new Option("--keys <file>", "store its public keys (JWKS)").argParser(flag(parsePath)).conflicts(["keysUrl", "ca"]))
    .option("--keys-url <url>", "fetch the keys there (default: where its discovery document says)")
    .option("--ca <file>", "the authorities to trust for fetches (PEM; default: the usual ones)", flag(parsePath))
    .action((name: string, flags: SetFlags) => runSet(name, flags, ui));
}

export function adminIssuerCommand(ui: Ui): Command {
  const named = (texts: Parameters<typeof newCommand>[0]): Command => newCommand(texts).argument("<name>", "the issuer");
  const subject = ["<subject>", "what tokens have as sub; a * at the end stands for any text", flag(parseSubject)] as const;
  const allow = named({
    name: "allow",
    description: "let subjects in with these grants; machines that lose a right are revoked",
    examples: [
      ["cfs admin issuer allow k8s system:serviceaccount:cfs:node --grant root", "one service account"],
      ["cfs admin issuer allow k8s 'system:serviceaccount:team-a:*' --tenant a", "all of one namespace"],
    ],
  })
    .argument(...subject)
    .addOption(grantOption())
    .option("--tenant <name>", "they reach only the directory of this tenant");
  const deny = named({
    name: "deny",
    description: "keep subjects out, also if a wider rule allows them, and end their mounts",
    examples: [["cfs admin issuer deny k8s system:serviceaccount:team-a:default", "allow undoes it"]],
  }).argument(...subject);
  const remove = named({
    name: "remove",
    description: "remove an issuer or one of its rules; machines that lose a right are revoked",
    examples: [
      ["cfs admin issuer remove k8s", "with all its rules"],
      ["cfs admin issuer remove k8s system:serviceaccount:cfs:node", "one rule"],
    ],
  }).argument("[subject]", "only the rule with this subject", flag(parseSubject));
  const list = newCommand({
    name: "list",
    description: "list the issuers and their rules, and how many machines use each",
    examples: [["cfs admin issuer list", "cfs admin client list shows the machines themselves"]],
  });
  return newCommand({
    name: "issuer",
    description: "let machines in by identity tokens (OIDC), such as those of Kubernetes",
    examples: [["cfs admin issuer set k8s --url https://oidc.example.org --audience cfs", "then allow its subjects"]],
  })
    .addCommand(setCommand(ui))
    .addCommand(allow.action((name: string, pattern: string, flags: GrantFlags) => runRule(name, pattern, false, flags, ui)))
    .addCommand(deny.action((name: string, pattern: string, flags: ServerFlags) => runRule(name, pattern, true, flags, ui)))
    .addCommand(list.action((flags: ServerFlags) => runList(flags, ui)))
    .addCommand(remove.action((name: string, pattern: string | undefined, flags: ServerFlags) => runRemove(name, pattern, flags, ui)));
}
