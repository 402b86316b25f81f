/** `cfs admin person list|revoke|deny|allow`: the people who have come by the login provider. */
import { CfsError, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type AdminClient, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { dateText } from "../admin/trust-tables.ts";
import { UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { endedText } from "./admin-login-provider.ts";
import { newCommand } from "./command.ts";

interface RevokeFlags extends ServerFlags {
  readonly subject?: string;
}

/** A mistyped name must not look like a success, and a borrowed one must not hit its owner. */
async function subjectOf(admin: AdminClient, name: string): Promise<string> {
  const fitting = (await admin.personList()).logins.filter((one) => one.name === name || one.subject === name);
  const [subject, ...others] = new Set(fitting.map((one) => one.subject));
  const details = { next: "give --subject; see: cfs admin person list, or the audit log" };
  if (subject === undefined) throw new CfsError("NOT_FOUND", `nobody called ${shownText(name)} is signed in`, { details });
  if (others.length > 0) throw new CfsError("INVALID", `${others.length + 1} people are called ${shownText(name)}`, { details });
  return subject;
}

async function runRevoke(name: string | undefined, isDenied: boolean, flags: RevokeFlags, ui: Ui): Promise<void> {
  if ((name === undefined) === (flags.subject === undefined))
    throw new UsageError("give either a name or --subject", "see: cfs admin person list");
  await withAdmin(flags.server, ui, async (admin) => {
    const subject = flags.subject ?? (await subjectOf(admin, name ?? ""));
    const reply = await admin.personRevoke({ subject, isDenied });
    ui.result({ subject, isDenied, endedCount: reply.endedCount }, () => {
      ui.print(
        `the subject ${shownText(subject)} is ${isDenied ? "denied" : "revoked"}: ${endedText(reply)}, and short S3 keys end within 5 seconds`,
      );
      if (!isDenied) ui.note("this does not stop a new login; lock the account at the provider, or use: cfs admin person deny");
    });
  });
}

async function runAllow(subject: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { isChanged } = await withAdmin(server, ui, (admin) => admin.personAllow({ subject }));
  const state = isChanged ? "may sign in again" : "is not denied; see: cfs admin person list";
  ui.result({ subject, isChanged }, () => ui.print(`the subject ${shownText(subject)} ${state}`));
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { logins, deniedSubjects } = await withAdmin(server, ui, (admin) => admin.personList());
  const rows = logins.map((one) => [
    shownText(one.name),
    shownText(one.subject),
    one.role,
    one.isBrowser ? "browser" : "terminal",
    one.host,
    dateText(one.until),
  ]);
  ui.result({ logins, deniedSubjects }, () => {
    if (rows.length === 0) ui.print("nobody is signed in by the login provider");
    else ui.table(["name", "subject", "role", "in", "from", "until"], rows);
    for (const subject of deniedSubjects) ui.print(`denied: ${shownText(subject)}`);
  });
}

export function adminPersonCommand(ui: Ui): Command {
  const example = ["cfs admin person list", "browsers and terminals"] as const;
  const ending = (verb: "revoke" | "deny", description: string): Command =>
    newCommand({
      name: verb,
      description,
      examples: [
        [`cfs admin person ${verb} alice@example.org`, "somebody who is signed in"],
        [`cfs admin person ${verb} --subject 00u1a2b3`, "anybody"],
      ],
    })
      .argument("[name]", "as in `cfs admin person list`")
      .option("--subject <subject>", "what the tokens of the person have as sub")
      .action((name: string | undefined, flags: RevokeFlags) => runRevoke(name, verb === "deny", flags, ui));
  const list = newCommand({ name: "list", description: "list who is signed in, and who is denied", examples: [example] });
  const allow = newCommand({
    name: "allow",
    description: "undo deny",
    examples: [["cfs admin person allow 00u1a2b3", "ended logins stay ended"]],
  }).argument("<subject>", "as in `cfs admin person list`");
  return newCommand({ name: "person", description: "list the people who are signed in, and end their access", examples: [example] })
    .addCommand(list.action((flags: ServerFlags) => runList(flags, ui)))
    .addCommand(ending("revoke", "end all logins and short S3 keys of a person"))
    .addCommand(ending("deny", "revoke, and also refuse new logins and keys"))
    .addCommand(allow.action((subject: string, flags: ServerFlags) => runAllow(subject, flags, ui)));
}
