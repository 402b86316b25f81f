/** `cfs decrypt`: reads the file of an encrypted S3 object with its key, and without a gateway. */
import { open, rm } from "node:fs/promises";
import { CfsError, formatBytes, shownText } from "@cfs/core";
import type { Command } from "commander";
import { flag, parsePath } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { readKeyFile } from "../s3/key-file.ts";
import { newCommand } from "./command.ts";

async function decrypt(source: string, target: string, keyFile: string, ui: Ui): Promise<void> {
  const masters = readKeyFile(keyFile, true).map((secret) => Buffer.from(secret, "hex"));
  const { decryptFile } = await import("@cfs/s3/gateway");
  await using file = await open(target, "wx", 0o600).catch((cause: unknown) => {
    if ((cause as NodeJS.ErrnoException).code !== "EEXIST") throw cause;
    throw new CfsError("EXISTS", `${shownText(target)} exists`, { cause, details: { next: "name a new file" } });
  });
  let sizeBytes = 0;
  try {
    for await (const bytes of decryptFile(source, masters)) {
      if (ui.signal.aborted) throw new CfsError("INTERRUPTED", "nothing was written");
      await file.appendFile(bytes);
      sizeBytes += bytes.length;
    }
    await file.sync();
  } catch (reason) {
    // The start of an object must not pass for all of it.
    await rm(target, { force: true });
    throw reason;
  }
  ui.result({ target, sizeBytes }, () => ui.print(`wrote ${formatBytes(sizeBytes)} to ${shownText(target)}`));
}

export function decryptCommand(ui: Ui): Command {
  return newCommand({
    name: "decrypt",
    description: "decrypt the file of an S3 object that has SSE-C or aws:kms",
    examples: [["cfs decrypt /mnt/cfs/buckets/photos/a.jpg a.jpg --key-file photos.key", "also from a snapshot, or from any copy"]],
  })
    .argument("<source>", "the file, as a mount shows it", flag(parsePath))
    .argument("<target>", "a new file", flag(parsePath))
    .requiredOption("--key-file <file>", "the file of its named key, or its key of SSE-C: raw, in hex or in base64", flag(parsePath))
    .action((source: string, target: string, { keyFile }: { readonly keyFile: string }) => decrypt(source, target, keyFile, ui));
}
