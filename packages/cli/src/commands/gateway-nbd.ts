/** `cfs gateway nbd`: serves volumes to kernels and virtual machines, until it is stopped. */
import { once } from "node:events";
import { resolve } from "node:path";
import { jsonLogger, type LogLevel } from "@cfs/core";
import { startTraces } from "@cfs/traces";
import type { TraceOptions } from "@cfs/traces";
import { isLoopback } from "@cfs/trust";
import type { Endpoint } from "@cfs/volumes/gateway";
import { type Command, Option } from "commander";
import type { ServerFlags } from "../admin/admin-client.ts";
import { type DriveKeyFlags, driveKeyOf, withDriveKeyFlags } from "../input/drive-key-flags.ts";
import { type HttpFlags, httpOption } from "../input/http-option.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parsePath, parseSize, repeatedFlag, UsageError } from "../input/parse.ts";
import { withTraceFlags } from "../input/trace-flags.ts";
import type { Ui } from "../output/output.ts";
import { apiPort, chosenStore, endpointParser, nbdPort, storeFlags, withStack, withStoreOptions } from "../volumes/volume-store.ts";
import { newCommand } from "./command.ts";

interface NbdFlags extends ServerFlags, DriveKeyFlags, HttpFlags, TraceOptions {
  readonly listen?: readonly Endpoint[];
  readonly memory?: number;
  readonly tlsNode?: string;
  readonly tlsDir?: string;
  readonly insecure?: true;
  readonly allowUser?: readonly string[];
  readonly httpShowNames?: true;
  readonly api?: Endpoint;
  readonly nats?: string;
  readonly hive?: string;
  readonly hiveNode?: string;
  readonly logLevel: LogLevel;
}

function isPublic(endpoint: Endpoint): boolean {
  return "host" in endpoint && !isLoopback(endpoint.host);
}

/** It is one word of a NATS subject, and a part of the name of a client. */
function parseHiveNode(text: string): string {
  if (/^[\w-]{1,59}$/.test(text.trim())) return text.trim();
  throw new UsageError('the name of a node has up to 59 letters, digits, "_" and "-"');
}

async function runNbdGateway(command: Command, ui: Ui): Promise<void> {
  const flags = command.opts<NbdFlags>();
  const { listen: endpoints = [{ host: "127.0.0.1", port: nbdPort }], memory, tlsNode, tlsDir } = flags;
  const api = flags.api ?? (memory === undefined ? null : { host: "127.0.0.1", port: apiPort });
  if (endpoints.some(isPublic) && (tlsNode ?? tlsDir ?? flags.insecure) === undefined)
    throw new UsageError(
      "without TLS, everybody who reaches this address can read and change all volumes",
      "add --tls-node, --tls-dir or --insecure",
    );
  if (api !== null && isPublic(api))
    throw new UsageError(
      "the API has no passwords, so it listens only on this machine",
      "use 127.0.0.1 or a Unix socket; other machines can use --nats",
    );
  if (flags.hive !== undefined && flags.nats === undefined) throw new UsageError("Hive asks over NATS", "add --nats URL");
  if (flags.hiveNode !== undefined && flags.hive === undefined) throw new UsageError("--hive-node needs --hive");
  const driveKey = driveKeyOf(flags) ?? null;
  if (driveKey !== null && tlsNode === undefined)
    throw new UsageError("a drive key only opens the drive of --tls-node; it encrypts no volume");
  const hive = flags.hive === undefined ? null : { directory: resolve(flags.hive), node: flags.hiveNode ?? null };
  const { clusterTls, directoryTls, startNbdGateway } = await import("@cfs/volumes/gateway");
  const logger = jsonLogger((line) => ui.stderr.write(line), flags.logLevel);
  const { signal } = ui;
  await withStack(async (stack) => {
    stack.use(await startTraces(logger, { ...flags, service: "cfs-nbd" }));
    const store = memory === undefined ? await chosenStore(command, ui, true) : { memoryBytes: memory };
    const { server } = "server" in store ? store : flags;
    const security =
      tlsNode !== undefined ? await clusterTls(tlsNode, server, driveKey) : tlsDir !== undefined ? await directoryTls(tlsDir) : null;
    const { nats: natsUrl = null, http = null } = flags;
    const access = { security, allowedUsers: flags.allowUser ?? [], isInsecure: flags.insecure === true };
    const metrics = { http, httpShowsNames: flags.httpShowNames === true };
    const running = await startNbdGateway(stack, logger, { ...access, ...metrics, store, endpoints, api, natsUrl, hive, signal });
    ui.result(running, () => {
      ui.print(`serving the volumes in ${running.location} at ${running.uris.join(" and ")}`);
      if (running.api !== null) ui.print(`the API is at ${running.api}; try: cfs volume list --api ${running.api}`);
    });
    if (!signal.aborted) await once(signal, "abort");
    logger.info("the gateway stores all changes and stops; a second signal ends it at once");
  });
}

export function nbdGatewayCommand(ui: Ui): Command {
  const command = newCommand({
    name: "nbd",
    description: "serve volumes as disks, until Ctrl-C",
    examples: [
      ["cfs gateway nbd", "the volumes of the cluster, at nbd://127.0.0.1/VOLUME"],
      ["cfs gateway nbd --allow-user libvirt-qemu", "also for the virtual machines of libvirt"],
      ["cfs gateway nbd --listen /run/cfs-nbd.sock", "on a Unix socket"],
      ["cfs gateway nbd --listen 0.0.0.0 --tls-node /srv/d1", "for other machines of the cluster"],
      ["cfs gateway nbd --dir /srv/volumes", "without a cluster"],
      ["cfs gateway nbd --dir /srv/log --s3 s3://bucket/disks", "in S3"],
      ["cfs gateway nbd --memory 4G", "in memory"],
    ],
  });
  return withDriveKeyFlags(withTraceFlags(withStoreOptions(command)), "open the encrypted drive of --tls-node with the key in this file")
    .addOption(
      new Option("--memory <size>", "keep the volumes in so much memory; they end with the gateway")
        .argParser(flag(parseSize))
        .conflicts([...storeFlags]),
    )
    .option(
      "--listen <address>",
      `HOST:PORT or the path of a socket; can be repeated (default: 127.0.0.1:${nbdPort})`,
      repeatedFlag(endpointParser(nbdPort)),
    )
    .addOption(
      new Option("--tls-node <drive>", "require TLS, with the certificate of the node that has this drive")
        .argParser(flag(parsePath))
        .conflicts("tlsDir"),
    )
    .option("--tls-dir <directory>", "require TLS, with ca-cert.pem, server-cert.pem and server-key.pem", flag(parsePath))
    .option("--insecure", "serve other machines without TLS")
    .option(
      "--allow-user <user>",
      "a user of this machine who may use all volumes and the API, beside root and the gateway's; can be repeated",
      repeatedFlag(String),
    )
    .option("--api <address>", `serve the HTTP API there (default with --memory: 127.0.0.1:${apiPort})`, flag(endpointParser(apiPort)))
    .addOption(new Option("--nats <url>", "serve the subjects ebs.* of this NATS server").env("CFS_NATS"))
    .option("--hive <directory>", "also serve the subjects of Hive, with a socket there for each volume", flag(parsePath))
    .option("--hive-node <name>", "the name of this machine in a Hive of several nodes", flag(parseHiveNode))
    .addOption(httpOption())
    .option("--http-show-names", "show the names of volumes to everybody in /metrics")
    .addOption(logLevelOption())
    .action(async () => runNbdGateway(command, ui));
}
