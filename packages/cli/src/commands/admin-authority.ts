/** `cfs admin authority list|add|switch|rollback|retire`: replaces the certificate authority in steps. */
import type { AuthorityListReply, AuthorityRotateRequest } from "@cfs/api";
import { CfsError, readConfigText, shownText } from "@cfs/core";
import type { Command } from "commander";
import { followAuthorities, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { flag, parsePath, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface StepFlags extends ServerFlags {
  readonly force?: true;
  readonly certificate?: string;
  readonly key?: string;
}

function printState({ authorities, behind }: AuthorityListReply, ui: Ui): void {
  const dateOf = (sec: number): string => new Date(sec * 1000).toISOString().slice(0, 16).replace("T", " ");
  ui.table(
    ["authority", "role", "valid from", "until"],
    authorities.map(({ fingerprint, since, until }, at) => [
      fingerprint.slice(0, 16),
      at === 0 ? "issues" : "trusted",
      dateOf(since),
      dateOf(until),
    ]),
  );
  ui.print(`for identity tokens: CFS_AUTHORITY=${authorities.map(({ fingerprint }) => fingerprint).join(",")}`);
  for (const { id, name } of behind) ui.print(`the last step has not reached ${id.slice(0, 8)} (${shownText(name)})`);
  if (behind.length > 0) ui.note("servers follow within seconds and mounts within a minute; look again: cfs admin authority list");
  if (authorities.length > 1) ui.note(`the next step: cfs admin authority ${authorities[0]?.isNew === true ? "retire" : "switch"}`);
}

async function run(step: AuthorityRotateRequest["step"] | null, { server, force, ...files }: StepFlags, ui: Ui): Promise<void> {
  if ((files.certificate === undefined) !== (files.key === undefined)) throw new UsageError("--certificate and --key need each other");
  const read = (path?: string): string => (path === undefined ? "" : readConfigText(path, "a PEM file"));
  const [certificate, key] = [read(files.certificate), read(files.key)];
  await followAuthorities(server, ui).catch((reason: unknown) => {
    if (!(reason instanceof CfsError)) throw reason;
    // The command may be the cure, and can go on with the certificate of a server.
    ui.note(`the certificate of this user is not updated: ${reason.text}`);
  });
  const state = await withAdmin(server, ui, (admin) =>
    step === null ? admin.authorityList() : admin.authorityRotate({ step, force: force === true, certificate, key }),
  );
  ui.result(state, () => printState(state, ui));
}

export function adminAuthorityCommand(ui: Ui): Command {
  const verb = (name: string, step: Parameters<typeof run>[0], description: string, example: string): Command =>
    newCommand({ name, description, examples: [[`cfs admin authority ${name}`, example]] }).action(async (flags: StepFlags) =>
      run(step, flags, ui),
    );
  const force = ["--force", "do not wait for clients that are behind; they will need a new token"] as const;
  return newCommand({
    name: "authority",
    description: "replace the certificate authority and the key of the gossip, while everything runs",
    examples: [["cfs admin authority add", "then switch, then retire"]],
  })
    .addCommand(
      verb("list", null, "show the authorities, and the machines that the last step has not reached", "also updates this machine"),
    )
    .addCommand(
      verb("add", "STEP_ADD", "step 1: all machines trust a second authority", "cfs makes the new one")
        .option("--force", "the secret of the present authority is lost on all servers; this server makes a new one")
        .option("--certificate <file>", "your own authority instead, for example below an offline root (PEM)", flag(parsePath))
        .option("--key <file>", "its private key (PEM, P-256)", flag(parsePath)),
    )
    .addCommand(verb("switch", "STEP_SWITCH", "step 2: the new authority issues all certificates", "rollback undoes it").option(...force))
    .addCommand(verb("rollback", "STEP_ROLLBACK", "the old authority issues again", "then retire removes the new one").option(...force))
    .addCommand(
      verb("retire", "STEP_RETIRE", "step 3: nobody trusts the authority that does not issue", "this cannot be undone").option(...force),
    );
}
