/**
 * The notice of a server that cannot start, or cannot go on. It needs no drive.
 *
 * Invariant: although systemd starts the server every few seconds, a target gets one message a day,
 * and a target that fails gets one attempt a minute. A read-only home cannot remember the message.
 * Then the process waits before it ends, so that a target gets one an hour.
 */
import { accessSync, constants, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, jsonLogger, systemClock, systemRandom, wallMs } from "@cfs/core";
import { liveTargets, Notifier } from "@cfs/notices";
import type { Finding } from "@cfs/notices";
import { notedServer } from "./cluster-note.ts";
import type { ServerOptions } from "./main.ts";
import { areDrivesThere } from "./missing-drives.ts";
import { HomeBook, sealerOf } from "./notices/home-book.ts";
import { sourceOf } from "./notices/node-notices.ts";
import { idleStanding } from "./notices/standing.ts";
import { notRunningCode } from "./notices/verdict-view.ts";

const retryMs = 60_000;
const pause = { lookEveryMs: 1_000, msMax: 3_600_000 };

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** It ends early when the folder turns writable, or when the missing drives are back. */
async function pauseWhileReadOnly(folder: string, data: readonly string[], signal: AbortSignal): Promise<void> {
  const [endMs, wereThere] = [performance.now() + pause.msMax, await areDrivesThere(data)];
  while (!signal.aborted && performance.now() < endMs && !isWritable(folder) && (wereThere || !(await areDrivesThere(data))))
    await delay(pause.lookEveryMs);
}

export async function reportNotRunning(
  { home, data, authoritySecret: file, logLevel }: Pick<ServerOptions, "home" | "data" | "authoritySecret" | "logLevel">,
  { text, next }: { readonly text: string; readonly next: string },
  writeLog: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const noted = notedServer(home, data);
  if (noted === null) return;
  const [{ clusterId, node }, clock, logger] = [noted, systemClock(), jsonLogger(writeLog, logLevel)];
  const place = { home, clusterId, file };
  const copy = new HomeBook(sealerOf(systemRandom(), place), place, node);
  const book = await copy.read();
  const isOpen = book.troubles.rows.some(({ end }) => end === null);
  if (isOpen && Math.abs(wallMs(clock) - statSync(copy.path).mtimeMs) < retryMs) return;
  // The book is written around each attempt, so the time of its file is that of the last one.
  let writing = Promise.resolve();
  const warn = (reason: unknown): void =>
    logger.warn("the notice may be repeated", { file: copy.path, reason: CfsError.from(reason).text });
  const keep = (): Promise<void> => (writing = writing.then(() => copy.write(notifier.book)).catch(warn));
  const notifier = new Notifier({ clock, logger, keep, source: () => sourceOf(clusterId, node) });
  notifier.merge(book);
  const finding: Finding = {
    code: notRunningCode,
    subject: String(node),
    level: "critical",
    text: `server ${node} does not run: ${text}`,
    consequences: [],
    advice: next,
    command: "journalctl --unit 'cfs-server*' --lines 30",
    manual: "docs/operating/drives.md#boot-with-a-dead-disk",
    page: "",
    isFinal: true,
  };
  notifier.look({ standing: idleStanding(hostname()), findings: [finding], endOf: () => null, isWell: false, isServing: false });
  await notifier.whenIdle();
  const folder = dirname(copy.path);
  if (liveTargets(book).length === 0 || isWritable(folder)) return;
  logger.error("the server does not run, and waits up to an hour for a writable home", { folder, reason: text, next });
  await pauseWhileReadOnly(folder, data, signal);
}
