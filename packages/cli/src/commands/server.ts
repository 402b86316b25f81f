/**
 * `cfs server init`, `join` and `start`: run one storage node in the foreground until SIGINT or
 * SIGTERM.
 *
 * Flags go before the configuration file. Log lines (one JSON object each) go to stderr. What is
 * said while the server starts is held back for a moment, so that a start that fails is one line:
 * the reason.
 */
import { flushCompileCache } from "node:module";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { CfsError, type ErrorCode, mustBeOutsideCfs, mustNotAbandon, parseSwitch } from "@cfs/core";
import { Admission } from "@cfs/native";
import type { RunningServer, ServerOptions } from "@cfs/server";
import { belongToCluster, holdFileSystem, parseToken } from "@cfs/trust";
import type { Command } from "commander";
import { pairDevices, type WipeFlags, withDevicesFlag } from "../input/device-flags.ts";
import { driveKeyOf, driveWords } from "../input/drive-key-flags.ts";
import { indexOptions } from "../input/index-flags.ts";
import { memoryBytesOf, memoryFacts } from "../input/memory-flag.ts";
import {
  type Address,
  defaultPort,
  flag,
  formatAddress,
  parseAddress,
  parsePath,
  parseServers,
  repeatedFlag,
  UsageError,
} from "../input/parse.ts";
import type { ServerFile } from "../input/server-file.ts";
import { clusterDefault, listenDefault, withServerFlags, withShards } from "../input/server-flags.ts";
import { parseShards } from "../input/server-values.ts";
import { tokenText } from "../input/token-input.ts";
import { parseMetrics } from "../nfs/values.ts";
import type { Ui } from "../output/output.ts";
import { HostedGateway } from "../s3/hosted-gateway.ts";
import { type HostedOptions, hostedOptions, parseHostedListen } from "../s3/hosted-options.ts";
import { prepareHosted, printHosted } from "../s3/hosted-start.ts";
import { confirmDevices } from "../server/new-devices.ts";
import { notifyReady } from "../server/service-manager.ts";
import { StartLog } from "../server/start-log.ts";
import { startMaybeUnattended, type UnattendedFlags } from "../server/unattended-start.ts";
import { configuredInstances } from "../setup/config-files.ts";
import { hasChosenPlace, keyAdvice, keyFileOf, keyForNewTier, keySavedAdvice, parseBucket, withBucketFlags } from "../tier/tier-key.ts";
import type { BucketFlags } from "../tier/tier-key.ts";
import { mustBeFinished } from "../upgrade/unfinished-mark.ts";
import { newCommand } from "./command.ts";

/** A path of the file begins at the file. In 0.1.0 it began at the working directory. */
function pathInFile(file: string, text: string): string {
  const path = resolve(file, "..", parsePath(text));
  mustNotAbandon(text, path, resolve(text));
  return path;
}

/**
 * For tests: a new file system has so many shards, and each new directory goes to another one than
 * its parent.
 */
function testShards(): number | null {
  const text = process.env["CFS_TEST_SHARDS"];
  return text === undefined ? null : parseShards(text);
}

/** An older release ignores the variable, while it refuses the flag and the key. */
function isHeldByEnvironment(): boolean {
  try {
    return parseSwitch(process.env["CFS_HOLD_UPGRADE"] || "0");
  } catch (reason) {
    if (!(reason instanceof UsageError)) throw reason;
    throw new UsageError(`CFS_HOLD_UPGRADE: ${reason.message}`);
  }
}

export interface ServerStartFlags extends BucketFlags, UnattendedFlags, WipeFlags, Omit<ServerFile, "devices" | "labels" | "s3"> {
  readonly device?: readonly string[];
  readonly s3?: string;
  readonly acceptOldDrives?: true;
  readonly label?: readonly string[];
  readonly config?: string;
  readonly thenStop?: true;
  /** For a rescue: the named directories, whichever drives their server has now. */
  readonly isExact?: true;
}

/** Of `start` and `init`, where `--s3` is the bucket of a tier or the address of a gateway. */
interface FlagsWithS3 extends Omit<ServerStartFlags, "s3"> {
  readonly s3?: readonly (string | Address)[];
}

export interface ServerJoinFlags extends ServerStartFlags {
  readonly token?: string;
}

/** Without a token a server joins others of this machine only. */
export async function joinOptions({ seed, token: text, ...flags }: ServerJoinFlags): Promise<ServerOptions> {
  const token = text === undefined ? null : parseToken(text);
  const named = seed === undefined ? (token?.addresses ?? []).map(parseAddress) : [seed, ...(seed.others ?? [])];
  const seeds = named.map(({ host, port }) => ({ host, port }));
  if (seeds.length === 0) throw new UsageError("no server of the cluster is named; use --token TOKEN, or --seed HOST:PORT on one machine");
  return { ...(await serverOptions(flags, token === null ? "start" : "join")), join: { seeds, token } };
}

/** How many servers `cfs setup` has given this host, if this file belongs to one of them. */
function serverCountBeside(config: string | undefined): number {
  const instances = configuredInstances();
  return instances.some((one) => one.config === resolve(config ?? "")) ? instances.length : 1;
}

/** More than six drives can hold at once. */
const poolThreads = "64";

async function fileOf({ config }: Pick<ServerStartFlags, "config">): Promise<ServerFile> {
  return config === undefined ? {} : (await import("../input/server-file.ts")).readServerFile(config);
}

/**
 * What the flags and the file say together; throws UsageError where that is nothing to start with.
 */
export async function serverOptions(
  flags: ServerStartFlags,
  kind: "init" | "join" | "start" = "start",
  read?: ServerFile,
): Promise<ServerOptions> {
  const file = read ?? (await fileOf(flags));
  const inFile = (text: string): string => pathInFile(flags.config ?? "", text);
  const namedData = flags.data ?? file.data?.map(inFile) ?? [];
  if (namedData.length === 0) throw new UsageError("no drive is given; use --data DIR, or the key `data` in the configuration file");
  const twice = namedData.find((path, index) => namedData.indexOf(path) !== index);
  if (twice !== undefined) throw new UsageError(`${twice} is given twice; each drive needs its own directory`);
  // A start looks at its drives right here.
  if (kind === "start") mustBeOutsideCfs(namedData);
  sizeThreadPool();
  const data = flags.isExact === true ? namedData : await (await import("@cfs/server")).presentDrivesOf(homedir(), namedData);
  const seed = flags.seed ?? file.seed;
  // Whoever names a seed wants no second file system.
  if ((flags.create === false || (kind === "start" && seed !== undefined)) && !holdFileSystem(data)) {
    throw new CfsError("NOT_FOUND", `there is no file system of cfs on ${data.join(", ")}`, {
      details: { next: "mount the drives; for a new server, see: cfs setup --help" },
    });
  }
  const { host = null, port = null } = flags.listen ?? file.listen ?? {};
  const usual = (): Address => (kind !== "start" || belongToCluster(data) ? clusterDefault : listenDefault);
  return {
    data,
    namedData,
    devices: pairDevices(namedData, flags.device ?? (flags.data === undefined ? file.devices?.map(inFile) : [])),
    listen: { host: host ?? usual().host, port: port ?? defaultPort },
    admission: await Admission.of(flags.allowUser ?? file.allowUser ?? []),
    http: flags.http ?? file.http ?? null,
    logLevel: flags.log ?? file.log ?? "info",
    degraded: flags.degraded ?? file.degraded ?? false,
    isUnattended: flags.isUnattended,
    acceptsOldDrives: flags.acceptOldDrives ?? false,
    // Any of them is enough, because a hold that is overruled by mistake cannot be had back.
    holdsUpgrade: isHeldByEnvironment() || (flags.holdUpgrade ?? file.holdUpgrade ?? false),
    shardCount: flags.shards ?? file.shards ?? testShards(),
    isScattered: testShards() !== null,
    isInit: kind === "init",
    home: homedir(),
    advertise: flags.advertise ?? file.advertise ?? [],
    seeds: seed === undefined ? [] : [seed, ...(seed.others ?? [])],
    labels: flags.label ?? file.labels ?? [],
    authoritySecret: flags.authoritySecret ?? (file.authoritySecret === undefined ? null : inFile(file.authoritySecret)),
    keytab: flags.keytab ?? (file.keytab === undefined ? undefined : inFile(file.keytab)),
    httpShowsNames: flags.httpShowNames ?? file.httpShowNames,
    isAuditStrict: flags.strictAudit ?? file.strictAudit,
    sessionKeepMs: flags.evictAfter ?? file.evictAfter,
    nodeGraceMs: flags.rebuildAfter ?? file.rebuildAfter,
    rebuildBytesPerSecond: flags.rebuildRate ?? file.rebuildRate,
    scrubPeriodMs: flags.scrubEvery ?? file.scrubEvery,
    memoryBytes: memoryBytesOf(flags.memory ?? file.memory ?? "auto", memoryFacts(serverCountBeside(flags.config))),
    driveThreads: flags.driveThreads ?? file.driveThreads,
    transport: flags.transport ?? file.transport,
    isNetworkPrivate: flags.privateNetwork ?? file.privateNetwork,
    traceEndpoint: flags.traceEndpoint ?? file.traceEndpoint,
    traceLimit: flags.traceLimit ?? file.traceLimit,
    driveKey: driveKeyOf(flags) ?? driveKeyOf(file, inFile),
    index: indexOptions(flags, file, inFile),
    join: null,
  };
}

/**
 * Resolves when the server stopped by itself or by a signal; rejects with what it could not go on
 * from.
 */
async function untilEnded(server: RunningServer, gateway: HostedGateway | null, signal: AbortSignal): Promise<void> {
  const stop = Promise.withResolvers<void>();
  // Timers of a server do not keep the process alive, and the last thing that closing waits for may
  // be one.
  const alive = setInterval(() => undefined, 60_000);
  const onAbort = (): void => void (gateway?.drain().then(() => server.close()) ?? server.close()).then(stop.resolve, stop.reject);
  signal.addEventListener("abort", onAbort, { once: true });
  if (signal.aborted) onAbort();
  try {
    await Promise.race([server.ended, stop.promise]);
    await server.close();
  } finally {
    signal.removeEventListener("abort", onAbort);
    clearInterval(alive);
  }
}

/** No server runs while one starts, so the usual next steps (`cfs admin …`) are none here. */
const startSteps: Partial<Readonly<Record<ErrorCode, string>>> = {
  CORRUPT: "repair the drive that the message names, or start without it: --degraded",
  IO: "repair the drive that the message names, or start without it: --degraded",
  NO_SPACE: "free some space there, or use another drive",
  READ_ONLY: "mount this file system for writing",
};

export function startError(reason: unknown, { degraded }: Pick<ServerOptions, "degraded">): unknown {
  if (!(reason instanceof CfsError) || "next" in reason.details) return reason;
  const step = startSteps[reason.code];
  if (step === undefined) return reason;
  const next = degraded && step.includes("--degraded") ? "repair what the message names; --log debug shows more" : step;
  return new CfsError(reason.code, reason.text, { cause: reason, details: { ...reason.details, next } });
}

export function sizeThreadPool(): void {
  // A request to a drive that hangs holds a thread of the pool until the drive answers, and the
  // other drives need some as well. Read at its first use.
  process.env["UV_THREADPOOL_SIZE"] ??= poolThreads;
}

interface StartExtras extends Pick<ServerStartFlags, "thenStop" | "wipe" | "yes"> {
  readonly keyFile?: string;
  readonly hosted?: HostedOptions | null;
  /** Gets the number of the server in its cluster. */
  readonly onRunning?: (node: number) => void;
}

export async function runServerStart(
  options: ServerOptions,
  ui: Ui,
  { keyFile = "", thenStop, hosted = null, onRunning, ...wipeFlags }: StartExtras = {},
): Promise<void> {
  mustBeOutsideCfs(options.data);
  mustBeFinished(options.data);
  sizeThreadPool();
  // Loaded here, because no other command needs a server's parts.
  const { endAnyway, endStopped, startServer } = await import("@cfs/server");
  const devices = await confirmDevices(options, wipeFlags, ui);
  const log = new StartLog((line) => ui.stderr.write(line));
  let server: RunningServer;
  try {
    // Timers of a server do not keep the process alive, and a start may wait for one.
    using _alive = setInterval(() => undefined, 60_000);
    server = await startServer({ ...options, devices }, { writeLog: (line) => log.write(line), onStopping: endAnyway, ownsProcess: true });
  } catch (reason) {
    log.fail();
    throw startError(reason, options);
  }
  log.open();
  // At once, because a server may be killed at any moment, and then its next start would compile
  // everything again.
  flushCompileCache();
  await using gateway = hosted && new HostedGateway(hosted, { ...options, listen: server.address }, (line) => ui.stderr.write(line));
  if (gateway !== null) await Promise.race([gateway.whenTried(ui.signal), Promise.allSettled([server.ended])]);
  const dashboard = gateway && (await server.dashboardUrl());
  const address = formatAddress(server.address);
  const http = server.httpAddress === null ? null : formatAddress(server.httpAddress);
  const { count: driveCount, missing: missingDrives } = server.drives;
  const { node, tokens } = server;
  const shown = {
    address,
    http,
    pid: process.pid,
    node,
    data: options.data,
    driveCount,
    missingDrives,
    ...(gateway && { s3: gateway.url, dashboard }),
  };
  ui.result({ ...shown, ...tokens, ...(server.hasNewTier ? { keyFile } : {}) }, () => {
    const missing = missingDrives.length === 0 ? "" : `, ${missingDrives.length} missing (${missingDrives.join(", ")})`;
    const metrics = http === null ? "" : `; metrics on http://${http}/metrics`;
    const what = node === 1 ? "cfs serves" : `node ${node} of a cluster runs`;
    ui.print(`${what} on ${address} with ${driveCount} drive${driveCount === 1 ? "" : "s"}${missing}${metrics}`);
    if (gateway !== null) printHosted(ui, gateway, dashboard, server.address);
    if (server.hasNewTier) ui.printLines([...keyAdvice(keyFile), ...(options.tier?.isKeySaved === true ? [] : [keySavedAdvice])]);
    if (tokens === null) return;
    ui.print("it is a cluster now; within an hour, mount it on another machine:");
    ui.print(`  cfs mount --token ${tokens.clientToken} DIR`);
    ui.print("and add a server on another machine:");
    ui.print(`  cfs server join --token ${tokens.nodeToken} ${driveWords({ ...options, data: ["DIR"] })}`);
    ui.print("tokens for more machines: cfs admin token create --help");
  });
  notifyReady(ui);
  onRunning?.(node);
  await untilEnded(server, gateway, thenStop === true ? AbortSignal.abort() : ui.signal);
  endStopped();
}

function withThenStop(command: Command): Command {
  return command.option("--then-stop", "stop as soon as the server runs, so that a service manager can take over");
}

function withS3(command: Command): Command {
  command
    .option(
      "--s3 <address|url>",
      "HOST:PORT serves the S3 API there, with a first key and bucket from CFS_S3_ACCESS_KEY, CFS_S3_SECRET_KEY and CFS_S3_BUCKET; s3://BUCKET/PREFIX gives the file system an S3 tier, if it has none; repeat it for both",
      repeatedFlag((text) => (/^\s*s3:\//i.test(text) ? parseBucket(text) : parseHostedListen(text))),
    )
    .option("--s3-tls-cert <file>", "serve the S3 API by HTTPS, with this chain of certificates (PEM)", flag(parsePath))
    .option("--s3-tls-key <file>", "its private key (PEM)", flag(parsePath))
    .option("--s3-http <address>", "the address for /metrics of the S3 API (default: off)", flag(parseMetrics));
  return withBucketFlags(command);
}

function hostedOf(flags: FlagsWithS3, file: ServerFile): HostedOptions | null {
  const pathOf = (name: "s3TlsCert" | "s3TlsKey"): string | undefined =>
    flags[name] === undefined ? file[name] && resolve(flags.config ?? "", "..", file[name]) : resolve(flags[name]);
  const listen = flags.s3?.findLast((one) => typeof one !== "string") ?? file.s3;
  return hostedOptions(
    listen,
    { s3TlsCert: pathOf("s3TlsCert"), s3TlsKey: pathOf("s3TlsKey"), s3Http: flags.s3Http ?? file.s3Http },
    process.env,
  );
}

async function runWithS3(given: FlagsWithS3, kind: "init" | "start", ui: Ui): Promise<void> {
  const { s3, ...flags } = given;
  const url = s3?.findLast((one) => typeof one === "string");
  if (url === undefined && (flags.s3Endpoint ?? flags.keyFile) !== undefined)
    throw new UsageError("--s3-endpoint and --key-file need --s3 s3://BUCKET/PREFIX");
  const file = await fileOf(flags);
  const [asked, hosted] = [await serverOptions(flags, kind, file), flags.thenStop === true ? null : hostedOf(given, file)];
  const [options, extras] = hosted === null ? [asked, {}] : await prepareHosted(asked, hosted, flags.data !== undefined, ui);
  if (url === undefined) return runServerStart(options, ui, { ...flags, ...extras });
  const keyFile = keyFileOf(url, flags);
  const tier = { url, endpoint: flags.s3Endpoint ?? "", key: () => keyForNewTier(keyFile), isKeySaved: hasChosenPlace(flags) };
  return runServerStart({ ...options, tier }, ui, { ...flags, ...extras, keyFile });
}

function initCommand(ui: Ui): Command {
  const command = newCommand({
    name: "init",
    description: "make a cluster, which other machines can use, and run its first server in the foreground",
    examples: [
      ["cfs server init --data /srv/d1 --data /srv/d2", "new drives, or those of a server that ran alone: the data stays"],
      ["cfs server init --data /srv/d1 --device /dev/nvme1n1", "file data goes to this raw device"],
      ["cfs server init --data /srv/d1 --s3 s3://backup/cfs", "everything also goes to this bucket"],
      ["cfs server init --data /srv/d1 --advertise nas.example.org:9400", "the name by which other machines know this one"],
    ],
  });
  return withThenStop(withS3(withShards(withDevicesFlag(withServerFlags(command))))).action(async (flags: FlagsWithS3) =>
    runWithS3(flags, "init", ui),
  );
}

function joinCommand(ui: Ui): Command {
  const command = newCommand({
    name: "join",
    description: "run a server on new, empty drives that joins a cluster; later it starts with: cfs server start",
    examples: [
      ["cfs server join --token TOKEN --data /srv/d1 --data /srv/d2", "on another machine; cfs admin token create --node makes the token"],
      ["cfs admin node list", "with three servers, any one can fail"],
    ],
  });
  return withThenStop(withDevicesFlag(withServerFlags(command)))
    .option("--token <token>", "lets this machine into the cluster, once; - reads it from standard input")
    .option(
      "--seed <addresses>",
      "servers of the cluster, HOST:PORT[,HOST:PORT…] (default: those that the token names)",
      flag(parseServers),
    )
    .action(async (flags: ServerJoinFlags) => {
      const read = flags.token === undefined ? {} : { token: await tokenText(flags.token, ui.signal) };
      await runServerStart(await joinOptions({ ...flags, ...read }), ui, flags);
    });
}

function startCommand(ui: Ui): Command {
  const command = newCommand({
    name: "start",
    description: "run a server in the foreground; on new, empty drives it creates a file system",
    examples: [
      ["cfs server start --data /srv/d1 --data /srv/d2", "two drives; for mounts from other machines see: cfs server init --help"],
      ["cfs server start --data /srv/d1 --drive-key-file /etc/cfs/drive.key", "encrypted; this prints a key: openssl rand -hex 32"],
      ["cfs server start --data /srv/d1 --seed 10.0.5.1:9400", "all servers have new addresses, and this is one of them"],
      ["cfs server start --data /srv/d1 --s3 127.0.0.1:9000", "also serves the S3 API and the dashboard, and makes a new folder"],
      ["cfs server start --config /etc/cfs.yaml", "options from a file; the command line overrides them"],
      ["cfs server start --data /srv/d1 --http 127.0.0.1:9401", "also serves the dashboard and metrics"],
    ],
  });
  return withS3(withShards(withDevicesFlag(withServerFlags(command))))
    .option(
      "--seed <addresses>",
      "other servers of the cluster, if their addresses have changed: HOST:PORT[,HOST:PORT…]",
      flag(parseServers),
    )
    .option("--no-create", "fail if the drives are empty, instead of creating a file system")
    .option("--degraded", "start without drives that are missing or damaged")
    .option("--accept-old-drives", "start once from a backup of the drives; can lose data")
    .action(async (flags: FlagsWithS3) => {
      sizeThreadPool();
      const place = (): Promise<ServerOptions> => serverOptions({ ...flags, s3: "", create: true }, "join");
      await startMaybeUnattended(ui, place, (more) => runWithS3({ ...flags, ...more }, "start", ui));
    });
}

export function serverCommand(ui: Ui): Command {
  return newCommand({
    name: "server",
    description: "run a server",
    examples: [["cfs server start --data /srv/d1 --data /srv/d2", "in the foreground, until Ctrl-C"]],
  })
    .addCommand(startCommand(ui))
    .addCommand(initCommand(ui))
    .addCommand(joinCommand(ui));
}
