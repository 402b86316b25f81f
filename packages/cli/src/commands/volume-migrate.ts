/** `cfs volume migrate`: the steps before and after the live migration of a virtual machine. */
import { type Command, Option } from "commander";
import { UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { withVolumes } from "../volumes/volume-store.ts";
import { newCommand } from "./command.ts";

interface MigrateFlags {
  readonly to: string;
  readonly finish?: true;
  readonly cancel?: true;
  readonly force?: true;
}

async function runMigrate(name: string, command: Command, ui: Ui): Promise<void> {
  const { to: client, finish, cancel, force: isForced } = command.opts<MigrateFlags>();
  if (finish ?? cancel) {
    const verb = finish ? "finish-migration" : "cancel-migration";
    const volume = await withVolumes(command, ui, (call) => call(verb, { name, client, isForced }));
    return ui.result(volume, () => ui.print(`${volume.writer ?? "nobody"} has the right to write to volume ${name}`));
  }
  if (isForced) throw new UsageError("--force needs --finish or --cancel");
  const target = await withVolumes(command, ui, (call) => call("migrate", { name, client }));
  return ui.result(target, () => {
    ui.print(target.exportName);
    if (ui.stdout.isTerminal)
      ui.note(`migrate the guest with this export name; then run: cfs volume migrate ${name} --to ${client} --finish`);
  });
}

export function migrateCommand(ui: Ui): Command {
  return newCommand({
    name: "migrate",
    description: "let a running guest move to another host, and print its new export name",
    examples: [
      ["cfs volume migrate db --to host2", "before the live migration"],
      ["cfs volume migrate db --to host2 --finish", "after it"],
      ["cfs volume migrate db --to host2 --cancel", "if it has failed"],
    ],
  })
    .argument("<volume>", "its name")
    .requiredOption("--to <client>", "a name for the next writer, such as its host")
    .option("--finish", "pass the right to write, after a migration that has succeeded; the guest waits for it")
    .addOption(new Option("--cancel", "leave the right where it is, and end the new export name").conflicts("finish"))
    .option("--force", "with --finish or --cancel: cut off the other side if it is still connected")
    .action((name: string, _flags: unknown, command: Command) => runMigrate(name, command, ui));
}
