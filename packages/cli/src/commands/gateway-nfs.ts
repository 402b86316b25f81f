/** `cfs gateway nfs`: serves a directory, a cfs server, or the shares of a file over NFS. */
import { type Command, Option } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import { withCacheFlags } from "../input/cache-flags.ts";
import { chosenServer, tokenOption } from "../input/chosen-server.ts";
import { httpOption } from "../input/http-option.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parsePath, repeatedFlag, UsageError } from "../input/parse.ts";
import { withTraceFlags } from "../input/trace-flags.ts";
import type * as Actions from "../nfs/actions.ts";
import {
  durabilityLevels,
  parseAdvertised,
  parseConnectionsMax,
  parseFlavor,
  parseListen,
  parseNetwork,
  parsePrincipalUser,
  parseServiceName,
  parseSharePath,
  parseStopTimeout,
  squashModes,
} from "../nfs/values.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

const actions = (): Promise<typeof Actions> => import("../nfs/actions.ts");
const serverFlags = ["server", "token", "path"];
const shareFlags = ["name", "ro", "allow", "squash", "durability", "sec", "privilegedPorts"];

const exampleFile = `
A configuration file:
  stores:
    ram: { type: memory, size: 2G }
    ssd: { type: disk, path: /var/lib/cfs-nfs }
    cloud: { type: s3, url: "s3://bucket/nfs" }
    main: { type: cluster, server: "10.0.0.5:9400" }
    own: { type: module, path: sqlite-store.ts, options: { file: nfs.db } }
  shares:
    - { name: /photos, directory: /srv/photos, read-only: true, allow: [192.168.1.0/24] }
    - { name: /scratch, metadata: ram }
    - { name: /archive, metadata: ssd, content: cloud }
    - { name: /home, metadata: main, path: /home }`;

export function nfsCommand(ui: Ui): Command {
  const command = newCommand({
    name: "nfs",
    description: "serve a directory or a cfs server over NFS 3, 4.1 and 4.2",
    examples: [
      ["cfs gateway nfs /srv/photos --allow 192.168.1.0/24", "share a directory, with the files that are in it"],
      ["cfs gateway nfs --allow 192.168.1.0/24", "share the cfs server of this machine"],
      ["cfs gateway nfs --token TOKEN --path /home", "share a directory of a cluster"],
      ["cfs gateway nfs --keytab /etc/krb5.keytab --sec krb5p --allow '*'", "only with Kerberos, and encrypted"],
      ["cfs gateway nfs --pnfs --allow 192.168.1.0/24", "on several machines: clients read from all of them"],
      ["cfs gateway nfs --cache-dir /nvme/cfs --cache-size 500G", "a second read comes from the local disk"],
      ["cfs gateway nfs --config nfs.yaml", "several shares; see: cfs gateway nfs check --help"],
    ],
  })
    .argument("[directory]", "an ordinary directory; without it the gateway serves a cfs server", flag(parsePath))
    .option(
      "--allow <network>",
      "who may mount beside this machine: an address, a network or '*'; can be repeated",
      repeatedFlag(parseNetwork),
    )
    .option("--ro", "read only")
    .addOption(
      new Option("--squash <users>", "who acts as the directory's owner, or as nobody if root owns it (default: root)").choices(
        squashModes,
      ),
    )
    .option("--name <path>", "the path that clients mount (default: that of the directory, or /cfs)", flag(parseSharePath))
    .addOption(new Option("--durability <level>", "with memory, only fsync and close wait for the disk").choices(durabilityLevels))
    .addOption(serverOption())
    .addOption(tokenOption())
    .option("--path <path>", "the directory of the cfs server to share (default: /)", flag(parseSharePath))
    .option("--config <file>", "read stores and shares from a YAML file", flag(parsePath))
    .option("--listen <address>", "HOST:PORT or PORT (default: 2049)", flag(parseListen))
    .option("--portmapper", "announce the port on port 111, which locks of NFS 3 need (default for port 2049)")
    .option("--no-portmapper", "leave port 111 alone")
    .addOption(httpOption("--http, --metrics <address>"))
    .option("--max-connections <count>", "above it, idle connections are closed (default: 16384)", flag(parseConnectionsMax))
    .option("--stop-timeout <duration>", "how long a stop waits for the stores (default: 30s)", flag(parseStopTimeout))
    .addOption(
      new Option("--content-path <directory>", "serve /export from a store of cfs in this directory")
        .argParser(flag(parsePath))
        .conflicts(["config", "token", "path"]),
    )
    .option("--state <directory>", "what the gateway keeps over a restart (default: ~/.local/state/cfs/nfs)", flag(parsePath))
    .addOption(logLevelOption());
  addPeersFlags(withCacheFlags(command));
  for (const child of subcommands(() => command.opts<Actions.NfsFlags>(), ui)) command.addCommand(child);
  return withTraceFlags(withProofFlags(command)).action(async (given: string | undefined, flags: Actions.NfsFlags) => {
    const { config, contentPath: directory = given } = flags;
    if (given !== undefined && flags.contentPath !== undefined) throw new UsageError("name a directory or --content-path, not both");
    const excluded = config !== undefined ? [...serverFlags, ...shareFlags] : directory !== undefined ? serverFlags : [];
    const wrong = excluded.find((name) => command.getOptionValueSource(name) === "cli")?.replace("privilegedPorts", "no-privileged-ports");
    if (config !== undefined && (wrong ?? directory) !== undefined)
      throw new UsageError(
        `with --config, ${wrong === undefined ? "the directory" : `--${wrong}`} belongs into the file`,
        "see: cfs gateway nfs check --help",
      );
    if (wrong !== undefined)
      throw new UsageError(
        `--${wrong} is for a cfs server, but ${directory} names a directory of this machine`,
        "for a directory of the server, use --path",
      );
    const { serve, configOfFile, configOfFlags } = await actions();
    await serve(
      config === undefined ? configOfFlags(directory ?? (await chosenServer(command, ui)), flags) : configOfFile(config, flags),
      flags,
      ui,
    );
  });
}

function withProofFlags(command: Command): Command {
  return command
    .option(
      "--allow-user <user>",
      "a user of this machine who may connect beside root and the gateway's; can be repeated",
      repeatedFlag(String),
    )
    .option("--no-privileged-ports", "let each user of an allowed machine claim any user id, and not only its root")
    .option("--keytab <file>", "demand Kerberos, with the key of nfs/HOST in this file", flag(parsePath))
    .option("--sec <flavour>", "the weakest that clients may use: sys, krb5 (default with --keytab), krb5i or krb5p", flag(parseFlavor))
    .option("--principal <mapping>", "PRINCIPAL=USER or PRINCIPAL=UID:GID; can be repeated", repeatedFlag(parsePrincipalUser));
}

function addPeersFlags(command: Command): void {
  command
    .option("--pnfs", "let clients read from all gateways of the cluster that have this flag")
    .option(
      "--advertise <address>",
      "HOST or HOST:PORT, where pNFS clients reach this gateway (default: where it listens)",
      flag(parseAdvertised),
    )
    .option(
      "--service <name>",
      "of the gateways with this name one serves, and the next takes over with the locks",
      flag(parseServiceName),
    );
}

function subcommands(flags: () => Actions.NfsFlags, ui: Ui): Command[] {
  return [
    newCommand({
      name: "check",
      description: "check a configuration file",
      examples: [["cfs gateway nfs check nfs.yaml", "show its shares, or what is wrong"]],
    })
      .argument("[file]", "the YAML file", flag(parsePath))
      .addHelpText("after", exampleFile)
      .action(async (file: string | undefined = flags().config) => {
        if (file === undefined) throw new UsageError("the file is missing", "see: cfs gateway nfs check --help");
        await (await actions()).check(file, ui);
      }),
    newCommand({
      name: "schema",
      description: "print the JSON schema of the configuration file",
      examples: [["cfs gateway nfs schema > nfs.schema.json", "for an editor"]],
    }).action(async () => (await actions()).printSchema(ui)),
    newCommand({
      name: "status",
      description: "show the service, the grace period, the cache and the pNFS gateways of a running gateway",
      examples: [["cfs gateway nfs status", "of the gateway on port 2049; --listen, --config and --state name another"]],
    }).action(async () => (await actions()).showStatus(flags(), ui)),
    newCommand({
      name: "clients",
      description: "list the clients of a running gateway",
      examples: [
        ["cfs gateway nfs clients", "of the gateway on port 2049"],
        ["cfs gateway nfs clients --listen 12049", "of another one; --config and --state work too"],
      ],
    }).action(async () => (await actions()).listClients(flags(), ui)),
    newCommand({
      name: "disconnect",
      description: "close the connections of a client and release its locks",
      examples: [["cfs gateway nfs disconnect 192.168.1.7", "for a machine that has died with locks"]],
    })
      .argument("<address>", "as the list of clients shows it")
      .action(async (address: string) => (await actions()).disconnect(address, flags(), ui)),
  ];
}
