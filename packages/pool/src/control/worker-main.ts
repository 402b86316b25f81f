/**
 * The process of a pool. It serves a mount, or does one request for a pool that is not mounted.
 *
 * SIGTERM and SIGINT stop it cleanly. SIGUSR1 starts a scrub, and SIGUSR2 a scrub that repairs.
 */
import { appendFileSync } from "node:fs";
import { flushCompileCache } from "node:module";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, jsonLogger, type Logger, silentLogger, systemClock, writeToStderr } from "@cfs/core";
import { fileTime, guardExit } from "@cfs/native";
import { type Config, readConfig } from "../config.ts";
import { loadStore } from "../load-store.ts";
import { lockDrives, openPool } from "../pool.ts";
import { refusal } from "../refusal.ts";
import { poolStatus } from "../status.ts";
import type { Order } from "./client.ts";
import { type Answer, errorEvent, type Event } from "./messages.ts";
import { Service } from "./service.ts";
import { resetPool } from "./reset.ts";

guardExit();
const clock = systemClock(fileTime);
const stopped = new AbortController();
/** After umount(8) the old process still has the drives for its last commit. */
const lockWaitMs = 15_000;

function send(event: Event): Promise<unknown> {
  return new Promise((resolve) => process.send?.(event, resolve));
}

/** The file is opened for each line, so it can be rotated and keeps no disk busy. */
function loggerOf({ logPath }: Order): Logger {
  return jsonLogger((line) => {
    try {
      if (logPath === null) writeToStderr(line);
      else appendFileSync(logPath, line, { mode: 0o600 });
    } catch {
      writeToStderr(line);
    }
  }, "info");
}

async function whenUnlocked<T>(open: () => Promise<T>): Promise<T> {
  for (const endMs = clock.monotonicMs() + lockWaitMs; ; await delay(50)) {
    try {
      return await open();
    } catch (reason) {
      if (CfsError.from(reason).code !== "BUSY" || clock.monotonicMs() > endMs || stopped.signal.aborted) throw reason;
    }
  }
}

async function inspect(config: Config): Promise<Answer> {
  using _locks = await lockDrives(config);
  const store = await loadStore(config, clock, silentLogger);
  if (store.catalog.seq === 0)
    throw refusal(
      "NOT_FOUND",
      `the drives of ${config.path} hold no pool`,
      "check that they are mounted; the first mount makes a new pool",
    );
  return { type: "status", status: await poolStatus(store, null) };
}

async function serve(service: Service, request: Extract<Order["request"], { command: "mount" }>, logger: Logger): Promise<void> {
  const { mountpoint, access, http } = request;
  const mount = await service.mount(mountpoint, access, http);
  const complain = (reason: unknown): void => logger.warn("a signal had no effect", { reason: CfsError.from(reason).text });
  for (const [name, repair] of [
    ["SIGUSR1", false],
    ["SIGUSR2", true],
  ] as const)
    process.on(
      name,
      () => void service.handle({ command: "scrub", repair }, () => undefined, new AbortController().signal).catch(complain),
    );
  stopped.signal.addEventListener("abort", () => void service.abort().catch(complain));
  if (stopped.signal.aborted) return service.abort();
  logger.info("the pool is mounted", { mountpoint, pid: process.pid });
  await send(await service.handle({ command: "status" }, () => undefined, stopped.signal));
  flushCompileCache();
  await mount.session.ended;
}

async function run(order: Order, logger: Logger): Promise<Answer> {
  const { request } = order;
  const config = readConfig(order.configPath);
  config.scrubPeriodMs = order.scrubPeriodMs ?? config.scrubPeriodMs;
  if (request.command === "status") return whenUnlocked(() => inspect(config));
  if (order.isReset === true) await resetPool(config, clock, logger, order.isForced === true);
  const service = new Service(await whenUnlocked(() => openPool(config, clock, logger, order.isForced === true)));
  try {
    await service.sockets.update();
    if (request.command === "mount") {
      await serve(service, request, logger);
      return { type: "done", result: null };
    }
    process.once("disconnect", () => stopped.abort());
    return await service.handle(
      request.command === "create" ? { command: "status" } : request,
      (event) => process.send?.(event, () => undefined),
      stopped.signal,
    );
  } finally {
    // An unmount by the socket gets its answer, also if the last commit fails.
    await Promise.allSettled([service.close(), service.sockets.whenAnswered()]);
    await service.close();
  }
}

async function main(order: Order): Promise<void> {
  const logger = loggerOf(order);
  process.on("uncaughtExceptionMonitor", (error) => logger.error("the pool process failed", { reason: error.stack ?? error.message }));
  const last = await run(order, logger).catch(errorEvent);
  await send(last);
  process.exit(last.type === "error" ? 1 : 0);
}

process.umask(0o022);
// Timers of the clock and a closed channel do not keep the process alive.
setInterval(() => undefined, 1 << 30);
for (const name of ["SIGTERM", "SIGINT"]) process.on(name, () => stopped.abort());
for (const name of ["SIGHUP", "SIGUSR1", "SIGUSR2"]) process.on(name, () => undefined);
// oxlint-disable-next-line typescript/no-floating-promises -- A rejection must end the process.
main(JSON.parse(process.argv[2] as string) as Order);
