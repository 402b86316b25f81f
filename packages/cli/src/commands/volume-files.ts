/** The commands of `cfs volume` that read or write local files: import, export and certificates. */
import { homedir } from "node:os";
import { resolve } from "node:path";
import { formatBytes } from "@cfs/core";
import type { CallVerb, TransferOptions } from "@cfs/volumes/gateway";
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import { chosenServer, tokenOption } from "../input/chosen-server.ts";
import { flag, parsePath } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { withStack, withVolumes } from "../volumes/volume-store.ts";
import { newCommand } from "./command.ts";

function formatOption(otherwise: string): Option {
  return new Option("--format <format>", `the format of the file; without this, ${otherwise}`).choices(["raw", "qcow2"]);
}

async function transfer<T>(
  command: Command,
  ui: Ui,
  file: string,
  work: (call: CallVerb, options: TransferOptions) => Promise<T>,
): Promise<T> {
  const progress = new Progress(ui, { label: command.name(), unit: "bytes", total: null });
  const options: TransferOptions = {
    path: resolve(file),
    format: command.opts<Partial<TransferOptions>>().format ?? null,
    signal: ui.signal,
    onProgress: (doneBytes, totalBytes) => progress.update(doneBytes, totalBytes),
    onResume: (offsetBytes) => ui.note(`the interrupted ${command.name()} goes on at ${formatBytes(offsetBytes)}`),
  };
  return withVolumes(command, ui, (call) => work(call, options).finally(() => progress.end()));
}

export function importCommand(ui: Ui): Command {
  return newCommand({
    name: "import",
    description: "make a volume from a disk image; needs qemu-img",
    examples: [["cfs volume import debian.qcow2 debian", "the same command goes on after an interruption"]],
  })
    .argument("<file>", "a raw or qcow2 image, or a block device", flag(parsePath))
    .argument("<volume>", "the name of the new volume")
    .addOption(formatOption("its content decides"))
    .action(async (file: string, name: string, _flags: unknown, command: Command) => {
      const { importVolume } = await import("@cfs/volumes/gateway");
      const volume = await transfer(command, ui, file, (call, options) => importVolume(call, name, options));
      ui.result(volume, () =>
        ui.print(`created volume ${name} with ${formatBytes(volume.sizeBytes)}, of which ${formatBytes(volume.allocatedBytes)} hold data`),
      );
    });
}

export function exportCommand(ui: Ui): Command {
  return newCommand({
    name: "export",
    description: "write a volume or a snapshot to a sparse disk image; needs qemu-img",
    examples: [
      ["cfs volume export db db.qcow2", "the same command goes on after an interruption"],
      ["cfs volume export db@monday db.img", "a snapshot, as a raw image"],
    ],
  })
    .argument("<volume>", "VOLUME or VOLUME@SNAPSHOT")
    .argument("<file>", "a new file", flag(parsePath))
    .addOption(formatOption("a name that ends with .qcow2 means qcow2"))
    .action(async (source: string, file: string, _flags: unknown, command: Command) => {
      const { exportVolume } = await import("@cfs/volumes/gateway");
      const image = await transfer(command, ui, file, (call, options) => exportVolume(call, source, options));
      ui.result({ path: resolve(file), ...image }, () => ui.print(`wrote ${source} as of ${image.asOf} to ${file} (${image.format})`));
    });
}

export function certificatesCommand(ui: Ui): Command {
  return newCommand({
    name: "certificates",
    description: "write the certificate of this machine for NBD clients that use TLS",
    examples: [["cfs volume certificates /etc/pki/cfs --token TOKEN", "later calls renew it, and need no token"]],
  })
    .argument("<directory>", "gets ca-cert.pem, client-cert.pem and client-key.pem", flag(parsePath))
    .addOption(serverOption())
    .addOption(tokenOption())
    .action(async (directory: string, _flags: unknown, command: Command) => {
      const { writeClientFiles } = await import("@cfs/volumes/gateway");
      const until = (await withStack(async () => writeClientFiles(directory, homedir(), await chosenServer(command, ui)))).toISOString();
      ui.result({ directory: resolve(directory), until }, () =>
        ui.print(`the certificate in ${directory} allows new connections until ${until}`),
      );
    });
}
