/** `cfs admin key`: the access keys of S3 gateways. */
import type { AccessKey } from "@cfs/api";
import { shownText } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { type KeyUserFlags, keyUserOf, withKeyUser } from "../input/key-user.ts";
import type { Ui } from "../output/output.ts";
import { adminKeyRuleCommand } from "./admin-key-rule.ts";
import { newCommand } from "./command.ts";

interface CreateFlags extends ServerFlags, KeyUserFlags {
  readonly name?: string;
  readonly env?: true;
}

async function runCreate(flags: CreateFlags, ui: Ui): Promise<void> {
  const request = { name: flags.name ?? "", ...(await keyUserOf(flags, ui.signal)), accessKey: "", key: "" };
  const { key, secretKey } = await insist(() => withAdmin(flags.server, ui, (admin) => admin.keyCreate(request)));
  ui.result({ ...key, secretKey }, () => {
    if (flags.env === true) return ui.print(`export AWS_ACCESS_KEY_ID=${key.accessKey} AWS_SECRET_ACCESS_KEY=${secretKey}`);
    ui.print(`access key  ${key.accessKey}`);
    ui.print(`secret key  ${secretKey}`);
    ui.note("keep the secret key: no command shows it again");
  });
}

function printKeys(keys: readonly AccessKey[], ui: Ui): void {
  if (keys.length === 0) return ui.print("there are no access keys; to make one: cfs admin key create --user USER");
  const rows = keys.map(({ accessKey, uid, gid, groups, tenant, isReadOnly, createdSec, name }) => [
    accessKey,
    String(uid),
    [gid, ...groups].join(","),
    tenant || "-",
    isReadOnly ? "read" : "write",
    new Date(createdSec * 1000).toISOString().slice(0, 10),
    shownText(name),
  ]);
  const columns = ["access key", "user", "groups", "tenant", "access", "created", "name"];
  ui.table(columns, rows);
}

export function adminKeyCommand(ui: Ui): Command {
  const example = ["cfs admin key create --user 1000 --name backup", "prints the access key and its secret"] as const;
  const forShell = ['eval "$(cfs admin key create --user $USER --env)"', "for the S3 clients of this shell"] as const;
  const create = withKeyUser(
    newCommand({ name: "create", description: "make an access key that acts as a user", examples: [example, forShell] }),
  )
    .option("--name <text>", "what the key is for")
    .option("--env", "print a line for a shell, which sets the variables that S3 clients read")
    .action((flags: CreateFlags) => runCreate(flags, ui));
  const list = newCommand({
    name: "list",
    description: "list the access keys",
    examples: [["cfs admin key list", "without secrets"]],
  }).action(async ({ server }: ServerFlags) => {
    const { keys } = await insist(() => withAdmin(server, ui, (admin) => admin.keyList()));
    ui.result({ keys }, () => printKeys(keys, ui));
  });
  const revoke = newCommand({
    name: "revoke",
    description: "end an access key",
    examples: [["cfs admin key revoke CFSN4QZ7RW2KD5XH3TBM", "all gateways refuse it within 5 seconds"]],
  })
    .argument("<access-key>", "as in `cfs admin key list`", (text) => text.trim().toUpperCase())
    .action(async (accessKey: string, { server }: ServerFlags) => {
      const { key } = await insist(() => withAdmin(server, ui, (admin) => admin.keyRevoke({ accessKey })));
      ui.result(key, () => ui.print(`all gateways refuse ${key.accessKey} within 5 seconds`));
    });
  return newCommand({ name: "key", description: "manage the access keys of S3 gateways", examples: [example] })
    .addCommand(create)
    .addCommand(list)
    .addCommand(revoke)
    .addCommand(adminKeyRuleCommand(ui));
}
