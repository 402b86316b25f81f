/** What the commands of `cfs gateway nfs` do. Only they load this file. */
import { once } from "node:events";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { CfsError, formatBytes, formatCount, jsonLogger, shownText } from "@cfs/core";
import type { LogLevel } from "@cfs/core";
import { askGateway, checkKerberos, checkPlaces, exitAfter, startNfsGateway } from "@cfs/nfs/gateway";
import type { GatewayReport, ShareConfig } from "@cfs/nfs/gateway";
import { startTraces } from "@cfs/traces";
import { configText } from "../input/config-file.ts";
import { formatServers, UsageError } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import { printCache } from "../mount/cache-text.ts";
import { printTroubles } from "../mount/session-troubles.ts";
import { fromNodeError } from "../node-error.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { jsonSchema } from "./config-schema.ts";
import { greeting, sourceText } from "./greeting.ts";
import { configOf, configOfText } from "./read-config.ts";
import type { NfsConfig, Overrides } from "./read-config.ts";
import { defaultStateDirectory, nfsPort, ownMachine } from "./values.ts";

export interface NfsFlags extends Overrides {
  readonly config?: string;
  readonly name?: string;
  readonly path?: string;
  readonly contentPath?: string;
  readonly ro?: true;
  readonly allow?: readonly string[];
  readonly privilegedPorts?: boolean;
  readonly squash?: ShareConfig["squash"];
  readonly durability?: ShareConfig["durability"];
  readonly sec?: ShareConfig["sec"];
  readonly logLevel: LogLevel;
}

function named(reason: unknown): never {
  throw fromNodeError(reason, (reason as NodeJS.ErrnoException).path ?? "the gateway cannot start");
}

export function configOfFile(file: string, flags: Overrides): NfsConfig {
  return configOfText(configText(file), file, flags);
}

export function configOfFlags(source: string | ServerAddress, flags: NfsFlags): NfsConfig {
  const { name, path, squash, durability, allow = [] } = flags;
  const rules = {
    squash,
    durability,
    sec: flags.sec,
    "read-only": flags.ro,
    "privileged-ports": flags.privilegedPorts,
    allow: [...new Set([...allow, ...ownMachine])],
  };
  const file =
    typeof source === "string" && flags.contentPath !== undefined
      ? {
          stores: { disk: { type: "disk", path: source } },
          shares: [{ ...rules, name: name ?? "/export", metadata: "disk", path: "/export" }],
        }
      : typeof source === "string"
        ? { shares: [{ ...rules, name: name ?? resolve(source), directory: source }] }
        : {
            stores: { cluster: { type: "cluster", server: formatServers(source) } },
            shares: [{ ...rules, name: name ?? path ?? "/cfs", metadata: "cluster", path }],
          };
  return configOf(file, ".", flags, (keys, message) => {
    throw new UsageError(`--${String(keys.at(-1))}: ${message}`);
  });
}

export async function serve(config: NfsConfig, flags: NfsFlags, ui: Ui): Promise<void> {
  const stopMs = config.stopTimeoutMs;
  const logger = jsonLogger((line) => ui.stderr.write(line), flags.logLevel);
  // The timers of the gateway do not keep the process alive while it waits for a server.
  using _alive = setInterval(() => undefined, stopMs);
  await using _traces = await startTraces(logger, { ...config, service: "cfs-nfs" });
  const gateway = await startNfsGateway(config, logger, homedir(), ui.signal).catch((reason: unknown) => {
    if (ui.signal.aborted && CfsError.from(reason).code === "INTERRUPTED") return null;
    if (flags.config !== undefined || config.stores.size === 0 || CfsError.from(reason).code !== "UNREACHABLE") named(reason);
    const next = "start the server, or name it with --server; to share an ordinary directory: cfs gateway nfs DIRECTORY";
    throw new CfsError("UNREACHABLE", CfsError.from(reason).text, { details: { next } });
  });
  if (gateway === null) return;
  const { shares, unannounced, graceSeconds } = gateway;
  ui.result({ pid: process.pid, host: config.host, port: config.port, shares, unannounced, graceSeconds }, () => {
    for (const line of greeting(config, gateway, flags.config !== undefined)) ui.print(line);
  });
  // An orderly stop would wait forever for such a store. Clients keep what they have not
  // committed.
  const abandon = (message: string, reason: unknown): never => {
    logger.error(message, { reason: CfsError.from(reason).text });
    // An exit waits for all threads, also for one that hangs with its disk.
    exitAfter(1000, 1, "");
    process.exit(1);
  };
  const failed = gateway.failed.then((reason) => {
    const isReplaced = typeof config.peers?.service === "string";
    abandon(
      isReplaced ? "this gateway was replaced; start it again as a standby" : "a store has failed; repair it and start the gateway again",
      reason,
    );
  });
  if (!ui.signal.aborted) await Promise.race([once(ui.signal, "abort"), failed]);
  logger.info("stopping");
  using _limit = setTimeout(
    abandon,
    stopMs,
    "stopping without a store; committed data is safe",
    `it did not answer for ${stopMs / 1000} s`,
  );
  await gateway[Symbol.asyncDispose]();
}

export async function check(file: string, ui: Ui): Promise<void> {
  const config = configOfFile(file, {});
  try {
    checkPlaces(config);
    await checkKerberos(config.kerberos);
  } catch (reason) {
    named(reason);
  }
  // The options of a module may have passwords.
  const stores = [...config.stores].map(([name, store]) => [name, { ...store, options: undefined }] as const);
  ui.result({ ...config, stores: Object.fromEntries(stores) }, () => {
    ui.table(
      ["share", "access", "squash", "durability", "clients", "shows"],
      config.shares.map((share) => [
        shownText(share.name),
        share.isReadOnly ? "read" : "write",
        share.squash,
        share.durability,
        [...share.allow, ...(share.sec === undefined ? [] : [`(sec=${share.sec})`])].join(" "),
        sourceText(share, config),
      ]),
    );
    ui.print(`${shownText(file)} is valid. The check has not connected to any server.`);
  });
}

export function printSchema(ui: Ui): void {
  ui.result(jsonSchema(), () => ui.printLines(JSON.stringify(jsonSchema(), null, 2).split("\n")));
}

async function ask(flags: NfsFlags, disconnected?: string): Promise<GatewayReport> {
  const place =
    flags.config === undefined
      ? { stateDirectory: flags.state ?? defaultStateDirectory(), port: flags.listen?.port ?? nfsPort }
      : configOfFile(flags.config, flags);
  const report = await askGateway(place, disconnected);
  if (report !== null) return report;
  const next = "run this command as the user of the gateway, with the same --config, --listen and --state";
  throw new CfsError("UNREACHABLE", `no gateway with its state in ${place.stateDirectory} runs on port ${place.port}`, {
    details: { next },
  });
}

export async function showStatus(flags: NfsFlags, ui: Ui): Promise<void> {
  const { pid, graceSeconds, service = null, pnfs = null, cache = null } = await ask(flags);
  ui.result({ pid, graceSeconds, service, pnfs, cache }, () => {
    ui.print(`process  ${pid}`);
    ui.print(`service  ${service ?? "none; no other gateway can take over the locks"}`);
    ui.print(`grace    ${graceSeconds === 0 ? "over" : `new locks wait up to ${graceSeconds} s for clients that had some`}`);
    ui.print(`pNFS     ${pnfs === null ? "off" : "on"}`);
    if (cache !== null) printCache(cache, "cache    ", ui);
    if (pnfs === null) return;
    ui.print("");
    const counts = ["layouts", "errors"].map(right);
    ui.table(
      ["gateway", ...counts, "common shares", "addresses"],
      pnfs.gateways.map(({ host, port, layouts, errors, shares, addresses }) => [
        shownText(`${host}:${port}`),
        formatCount(layouts),
        formatCount(errors),
        shownText(shares.join(" ") || "none: names, paths or rules differ"),
        addresses.join(" "),
      ]),
    );
  });
}

export async function listClients(flags: NfsFlags, ui: Ui): Promise<void> {
  const { clients, detours, conflictCount, conflicts } = await ask(flags);
  ui.result({ clients, detours, conflictCount, conflicts }, () => {
    printTroubles({ detours, conflictCount, conflicts }, ui);
    if (clients.length === 0) return ui.print("no client is connected");
    const counts = ["connections", "calls", "locks", "received", "sent"].map(right);
    ui.table(
      ["client", ...counts, "mounts"],
      clients.map(({ address, connections, calls, locks, receivedBytes, sentBytes, sessions, mounts }) => [
        address,
        ...[connections, calls, locks].map((count) => formatCount(count)),
        ...[receivedBytes, sentBytes].map((bytes) => formatBytes(bytes)),
        shownText([...mounts, ...(sessions > 0 ? ["(NFS 4)"] : [])].join(" ")),
      ]),
    );
  });
}

export async function disconnect(address: string, flags: NfsFlags, ui: Ui): Promise<void> {
  const client = (await ask(flags, address)).clients.find((one) => one.address === address);
  if (client === undefined)
    throw new CfsError("NOT_FOUND", `${address} has no connection and no lock`, { details: { next: "see: cfs gateway nfs clients" } });
  ui.result(client, () =>
    ui.print(`${address} is disconnected (connections: ${client.connections}, locks: ${client.locks}); it may connect again`),
  );
}
