/** `cfs admin key rule set|list|remove`: whose OIDC tokens buy short S3 keys, and as whom. */
import { shownText } from "@cfs/core";
import { checkKeyRule } from "@cfs/trust";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { type KeyUserFlags, keyUserOf, withKeyUser } from "../input/key-user.ts";
import { repeatedFlag, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface SetFlags extends ServerFlags, KeyUserFlags {
  readonly forGroup?: readonly string[];
  readonly forSubject?: readonly string[];
  readonly issuer?: string;
  readonly audience?: string;
}

const arnOf = (name: string): string => `arn:aws:iam::000000000000:role/${name}`;

async function runSet(name: string, flags: SetFlags, ui: Ui): Promise<void> {
  const { issuer = "", audience = "", forGroup = [], forSubject = [] } = flags;
  if ((issuer === "" ? forSubject : forGroup).length > 0) throw new UsageError("give either --for-group, or --issuer and --for-subject");
  const rule = { name, issuer, audience, members: [...forGroup, ...forSubject], ...(await keyUserOf(flags, ui.signal)) };
  checkKeyRule(rule);
  await withAdmin(flags.server, ui, (admin) => admin.keyRuleSet(rule));
  ui.result({ ...rule, roleArn: arnOf(name) }, () => {
    ui.print(`AWS_ROLE_ARN=${arnOf(name)}`);
    ui.note("clients also need AWS_WEB_IDENTITY_TOKEN_FILE, and the gateway in AWS_ENDPOINT_URL and AWS_ENDPOINT_URL_STS");
    ui.note("some ignore both, and send the token to Amazon; give those a key from: aws sts assume-role-with-web-identity --endpoint-url");
  });
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { rules } = await withAdmin(server, ui, (admin) => admin.keyRuleList());
  const rows = rules.map(({ name, issuer, members, audience, uid, gid, groups, tenant, isReadOnly }) => [
    name,
    shownText(`${issuer === "" ? "groups" : `subjects of ${issuer}`}: ${members.join(", ")}`),
    shownText(audience) || "-",
    String(uid),
    [gid, ...groups].join(","),
    tenant || "-",
    isReadOnly ? "read" : "write",
  ]);
  ui.result({ rules: rules.map((rule) => ({ ...rule, roleArn: arnOf(rule.name) })) }, () => {
    if (rows.length === 0) return ui.print("no token buys a key; see: cfs admin key rule set --help");
    ui.table(["rule", "for", "audience", "user", "groups", "tenant", "access"], rows);
  });
}

async function runRemove(name: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { isChanged } = await withAdmin(server, ui, (admin) => admin.keyRuleRemove({ name }));
  const text = isChanged
    ? `all gateways refuse the keys of ${name} within 5 seconds`
    : `there is no rule ${shownText(name)}; see: cfs admin key rule list`;
  ui.result({ name, isChanged }, () => ui.print(text));
}

export function adminKeyRuleCommand(ui: Ui): Command {
  const examples = [
    ["cfs admin key rule set reports --for-group analysts --user 2000 --read-only", "for people"],
    ["cfs admin key rule set ci --issuer k8s --for-subject 'system:serviceaccount:ci:*' --user 2001", "for pods"],
  ] as const;
  const set = withKeyUser(
    newCommand({ name: "set", description: "add or replace a rule; its keys end unless it only gains members", examples }),
  )
    .argument("<name>", "clients name it as their role")
    .option("--for-group <group>", "a group of the login provider; can be repeated", repeatedFlag(String))
    .option("--issuer <name>", "as in `cfs admin issuer list`, in place of the login provider")
    .option("--for-subject <subject>", "of that issuer; may end in *, and can be repeated", repeatedFlag(String))
    .option("--audience <text>", "what tokens have as aud (default: the client id, or the audience of the issuer)");
  const list = newCommand({
    name: "list",
    description: "list the rules",
    examples: [["cfs admin key rule list", "the audit log has the keys"]],
  });
  const remove = newCommand({
    name: "remove",
    description: "remove a rule, and end its keys",
    examples: [["cfs admin key rule remove reports", "also presigned URLs end"]],
  }).argument("<name>", "the rule");
  return newCommand({ name: "rule", description: "let clients trade OIDC tokens for short keys (AssumeRoleWithWebIdentity)", examples })
    .addCommand(set.action((name: string, flags: SetFlags) => runSet(name, flags, ui)))
    .addCommand(list.action((flags: ServerFlags) => runList(flags, ui)))
    .addCommand(remove.action((name: string, flags: ServerFlags) => runRemove(name, flags, ui)));
}
