/** `cfs volume`: disks for kernels and virtual machines. */
import { hostname } from "node:os";
import { formatBytes, shownText } from "@cfs/core";
import { parseVolumeSize } from "@cfs/core/typed-changes";
import type { VolumeInfo } from "@cfs/volumes/gateway";
import type { Command } from "commander";
import { confirm } from "../input/confirm.ts";
import { flag, UsageError } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { withVolumeOptions, withVolumes } from "../volumes/volume-store.ts";
import { newCommand } from "./command.ts";
import { certificatesCommand, exportCommand, importCommand } from "./volume-files.ts";
import { migrateCommand } from "./volume-migrate.ts";

function clientsOf({ attachments, writer, migration }: VolumeInfo): string {
  // The API of a gateway of 0.3.0 lacks the field.
  if (migration) return `${writer} (moving to ${migration.client})`;
  return attachments.map(({ client, isReadOnly }) => (isReadOnly ? `${client} (read-only)` : client)).join(", ");
}

function printVolume(volume: VolumeInfo, ui: Ui): void {
  const line = (title: string, text: string): void => ui.print(`  ${title.padEnd(9)} ${text}`);
  ui.print(`volume ${volume.name}  ${volume.state}`);
  line("size", `${formatBytes(volume.sizeBytes)}, of which ${formatBytes(volume.allocatedBytes)} hold data`);
  line("created", volume.createdAt + (volume.source === null ? "" : ` from ${shownText(volume.source)}`));
  line("id", volume.id);
  line("epoch", String(volume.epoch));
  for (const { client, isReadOnly, exportName } of volume.attachments) {
    line(
      "attached",
      `to ${client} as ${exportName}, ${isReadOnly ? "read-only" : volume.isWriterConnected ? "connected" : "not connected"}`,
    );
  }
  const { migration } = volume;
  if (migration) line("moving", `to ${migration.client} as ${migration.exportName}, ${migration.state}`);
  for (const { name, createdAt, sizeBytes } of volume.snapshots)
    line("snapshot", `${volume.name}@${name}  ${createdAt}  ${formatBytes(sizeBytes)}`);
}

function createCommand(ui: Ui): Command {
  return newCommand({
    name: "create",
    description: "make an empty volume; it takes space only for what is written",
    examples: [
      ["cfs volume create db --size 20G", "in the cluster"],
      ["cfs volume create db --size 20G --dir /srv/volumes", "without a cluster"],
    ],
  })
    .argument("<volume>", "its name")
    .requiredOption("--size <size>", "a multiple of 4K, up to 64T", flag(parseVolumeSize))
    .action(async (name: string, { size }: { size: number }, command: Command) => {
      const volume = await withVolumes(command, ui, (call) => call("create", { name, sizeBytes: size }));
      ui.result(volume, () => ui.print(`created volume ${name} with ${formatBytes(size)}`));
    });
}

async function runList(command: Command, ui: Ui): Promise<void> {
  const { volumes } = await withVolumes(command, ui, (call) => call("list", {}));
  const numbers = ["size", "data", "snapshots"].map(right);
  ui.result({ volumes }, () => {
    if (volumes.length === 0) return ui.print("there are no volumes; make one: cfs volume create NAME --size 20G");
    ui.table(
      ["volume", "state", ...numbers, "attached to"],
      volumes.map((one) => [
        one.name,
        one.state,
        formatBytes(one.sizeBytes),
        formatBytes(one.allocatedBytes),
        String(one.snapshots.length),
        clientsOf(one),
      ]),
    );
  });
}

function listCommand(ui: Ui): Command {
  return newCommand({
    name: "list",
    description: "list the volumes",
    examples: [["cfs volume list", "with their states and sizes"]],
  }).action((_flags: unknown, command: Command) => runList(command, ui));
}

function describeCommand(ui: Ui): Command {
  return newCommand({
    name: "describe",
    description: "show one volume",
    examples: [["cfs volume describe db", "with its attachments and snapshots"]],
  })
    .argument("[volume]", "its name; without one, all volumes are listed")
    .action(async (name: string | undefined, _flags: unknown, command: Command) => {
      if (name === undefined) return runList(command, ui);
      const volume = await withVolumes(command, ui, (call) => call("describe", { name }));
      return ui.result(volume, () => printVolume(volume, ui));
    });
}

function resizeCommand(ui: Ui): Command {
  return newCommand({
    name: "resize",
    description: "make a volume larger",
    examples: [["cfs volume resize db --size 50G", "then grow its file system"]],
  })
    .argument("<volume>", "its name")
    .requiredOption("--size <size>", "the new size", flag(parseVolumeSize))
    .action(async (name: string, { size }: { size: number }, command: Command) => {
      const volume = await withVolumes(command, ui, (call) => call("resize", { name, sizeBytes: size }));
      const remark = volume.isWriterConnected ? "; its client sees that when it connects again" : "";
      ui.result(volume, () => ui.print(`volume ${name} has ${formatBytes(size)}${remark}`));
    });
}

function deleteCommand(ui: Ui): Command {
  return newCommand({
    name: "delete",
    description: "delete a volume or a snapshot; its clones stay",
    examples: [
      ["cfs volume delete db@monday", "one snapshot"],
      ["cfs volume delete db --snapshots", "the volume with all its snapshots"],
    ],
  })
    .argument("<volume>", "VOLUME or VOLUME@SNAPSHOT")
    .option("--snapshots", "delete the snapshots of the volume too")
    .action(async (name: string, { snapshots }: { snapshots?: true }, command: Command) => {
      ui.result(await withVolumes(command, ui, (call) => call("delete", { name, withSnapshots: snapshots })), () =>
        ui.print(`deleted ${name}`),
      );
    });
}

function snapshotCommand(ui: Ui): Command {
  return newCommand({
    name: "snapshot",
    description: "keep what a volume holds now; its client can go on writing",
    examples: [["cfs volume snapshot db@monday", "clients read it by this name"]],
  })
    .argument("<snapshot>", "VOLUME@SNAPSHOT")
    .action(async (text: string, _flags: unknown, command: Command) => {
      const [, name, snapshot] = /^(.*?)@(.*)$/s.exec(text) ?? [];
      if (name === undefined) throw new UsageError("the snapshot has no name", `add one: cfs volume snapshot ${text}@NAME`);
      ui.result(await withVolumes(command, ui, (call) => call("snapshot", { name, snapshot })), () => ui.print(`created snapshot ${text}`));
    });
}

function rollbackCommand(ui: Ui): Command {
  return newCommand({
    name: "rollback",
    description: "set a detached volume back to a snapshot; all its snapshots stay",
    examples: [
      ["cfs volume rollback db@monday", "asks first"],
      ["cfs volume rollback db@monday --yes", "in a script"],
    ],
  })
    .argument("<snapshot>", "VOLUME@SNAPSHOT")
    .option("--yes", "do not ask")
    .action(async (text: string, { yes }: { yes?: true }, command: Command) => {
      const [, name, snapshot] = /^(.*?)@(.*)$/s.exec(text) ?? [];
      if (name === undefined) throw new UsageError("a rollback needs VOLUME@SNAPSHOT", `list the snapshots: cfs volume describe ${text}`);
      if (!yes) {
        const keep = `to keep it, first run: cfs volume snapshot ${name}@NAME`;
        if (!process.stdin.isTTY) throw new UsageError(`a rollback discards what ${name} holds now`, `add --yes; ${keep}`);
        await confirm(`Discard what ${name} holds now, and go back to ${snapshot}?`, ui);
      }
      const volume = await withVolumes(command, ui, (call) => call("rollback", { name, snapshot }));
      ui.result(volume, () => ui.print(`rolled back volume ${name} to ${snapshot}; it has ${formatBytes(volume.sizeBytes)}`));
    });
}

function cloneCommand(ui: Ui): Command {
  return newCommand({
    name: "clone",
    description: "make a volume that begins with the data of another, and shares it",
    examples: [
      ["cfs volume clone db@monday test", "from a snapshot"],
      ["cfs volume clone db test", "from what the volume holds now"],
    ],
  })
    .argument("<source>", "VOLUME or VOLUME@SNAPSHOT")
    .argument("<volume>", "the name of the new volume")
    .action(async (source: string, name: string, _flags: unknown, command: Command) => {
      ui.result(await withVolumes(command, ui, (call) => call("clone", { source, name })), () =>
        ui.print(`created volume ${name} from ${source}`),
      );
    });
}

function attachCommand(ui: Ui): Command {
  return newCommand({
    name: "attach",
    description: "reserve a volume for one writer or for readers, and print the export name",
    examples: [
      ["nbd-client 127.0.0.1 /dev/nbd0 -N $(cfs volume attach db)", "as a disk of this machine"],
      ["cfs volume attach db --client vm7", "for nbd://GATEWAY/EXPORT in qemu"],
      ["cfs volume attach db --client vm8 --read-only", "many clients can do this"],
    ],
  })
    .argument("<volume>", "its name")
    .option("--client <name>", "who uses it (default: the name of this machine)")
    .option("--read-only", "share it with other readers, and keep writers out")
    .action(async (name: string, { client = hostname(), readOnly }: { client?: string; readOnly?: true }, command: Command) => {
      const attachment = await withVolumes(command, ui, (call) => call("attach", { name, client, isReadOnly: readOnly }));
      ui.result(attachment, () => {
        ui.print(attachment.exportName);
        if (ui.stdout.isTerminal) ui.note(`attached to ${client}; connect to nbd://GATEWAY/${attachment.exportName}`);
      });
    });
}

function detachCommand(ui: Ui): Command {
  return newCommand({
    name: "detach",
    description: "end an attachment; its export name never writes again",
    examples: [
      ["cfs volume detach db", "after its client has disconnected"],
      ["cfs volume detach db --force", "its client hangs, or nobody can reach it"],
    ],
  })
    .argument("<volume>", "its name")
    .option("--client <name>", "only the attachment of this client")
    .option("--force", "cut off a writer that is still connected; it loses what it has not flushed")
    .action(async (name: string, { client, force }: { client?: string; force?: true }, command: Command) => {
      const volume = await withVolumes(command, ui, (call) => call("detach", { name, client, isForced: force }));
      ui.result(volume, () =>
        ui.print(`volume ${name} is ${volume.state === "in-use" ? `still attached to ${clientsOf(volume)}` : volume.state}`),
      );
    });
}

export function volumeCommand(ui: Ui): Command {
  const command = newCommand({
    name: "volume",
    description: "manage disks for virtual machines and the kernel",
    examples: [
      ["cfs volume create db --size 20G", "make a disk"],
      ["cfs gateway nbd", "serve it at nbd://127.0.0.1/db"],
    ],
  });
  const makers = [
    createCommand,
    listCommand,
    describeCommand,
    resizeCommand,
    deleteCommand,
    snapshotCommand,
    rollbackCommand,
    cloneCommand,
  ];
  for (const make of [...makers, attachCommand, detachCommand, migrateCommand, importCommand, exportCommand])
    command.addCommand(withVolumeOptions(make(ui)));
  return command.addCommand(certificatesCommand(ui));
}
