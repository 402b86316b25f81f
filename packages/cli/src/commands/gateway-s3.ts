/** `cfs gateway s3`: serves the directories below one root as buckets of the S3 API. */
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import { withCacheFlags } from "../input/cache-flags.ts";
import { chosenServer, tokenOption } from "../input/chosen-server.ts";
import { httpOption } from "../input/http-option.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parsePath, repeatedFlag, UsageError } from "../input/parse.ts";
import type { Address } from "../input/parse.ts";
import { parseSharePath, parseStopTimeout } from "../nfs/values.ts";
import type { Ui } from "../output/output.ts";
import { defaultS3Listen, parseS3Listen } from "../s3/hosted-options.ts";
import type { S3Flags } from "../s3/serve.ts";
import { newCommand } from "./command.ts";

function parseDomain(text: string): string {
  if (text.length <= 253 && /^[a-z0-9-]+(?:\.[a-z0-9-]+)*$/i.test(text)) return text.toLowerCase();
  throw new UsageError(`"${text}" is not a domain such as s3.example.com`);
}

function parseRegion(text: string): string {
  if (/^[a-z0-9-]{1,63}$/.test(text)) return text;
  throw new UsageError(`"${text}" is not a region such as us-east-1; it has up to 63 small letters, digits and dashes`);
}

export function s3GatewayCommand(ui: Ui): Command {
  const command = newCommand({
    name: "s3",
    description: "serve directories of a cfs server as buckets of the S3 API",
    examples: [
      ["cfs gateway s3", "serve /buckets to this machine; for a key, see: cfs admin key create --help"],
      ["cfs gateway s3 --listen 0.0.0.0:9000 --tls-cert s3.crt --tls-key s3.key", "serve other machines"],
      ["cfs gateway s3 --cache-dir /nvme/cfs --cache-size 500G", "a second GET comes from the local disk"],
    ],
  })
    .addOption(serverOption())
    .addOption(tokenOption())
    .option("--listen <address>", "HOST:PORT or PORT (default: 127.0.0.1:9000)", flag(parseS3Listen))
    .option("--root <path>", "the directory of the file system that holds the buckets", flag(parseSharePath), "/buckets")
    .option("--tls-cert <file>", "serve HTTPS with this chain of certificates (PEM); a new file counts within a minute", flag(parsePath))
    .option("--tls-key <file>", "its private key (PEM)", flag(parsePath))
    .option("--domain <name>", "also serve each bucket as the host BUCKET.NAME; can be repeated", repeatedFlag(parseDomain))
    .option("--region <name>", "the region that the gateway reports; clients may sign for any", flag(parseRegion), "us-east-1")
    .option("--webhooks <file>", "the targets to which buckets may send notifications (JSON)", flag(parsePath))
    .addOption(httpOption())
    .option("--stop-timeout <duration>", "how long a stop waits for requests and servers (default: 30s)", flag(parseStopTimeout))
    .addOption(logLevelOption());
  return withCacheFlags(command).action(
    async ({ listen = defaultS3Listen, ...flags }: Omit<S3Flags, "listen"> & { readonly listen?: Address }) => {
      if ((flags.tlsCert === undefined) !== (flags.tlsKey === undefined)) throw new UsageError("HTTPS needs both --tls-cert and --tls-key");
      const { serve } = await import("../s3/serve.ts");
      await serve(await chosenServer(command, ui), { ...flags, listen }, ui);
    },
  );
}
