/**
 * The notice of a server that cannot start, or cannot go on. It needs no drive.
 *
 * Invariant: although systemd starts the server every few seconds, a target gets one message a day,
 * and a target that fails gets one attempt a minute.
 */
import { statSync } from "node:fs";
import { hostname } from "node:os";
import { CfsError, jsonLogger, systemClock, systemRandom, wallMs } from "@cfs/core";
import { Notifier } from "@cfs/notices";
import type { Finding } from "@cfs/notices";
import { notedServer } from "./cluster-note.ts";
import type { ServerOptions } from "./main.ts";
import { HomeBook, sealerOf } from "./notices/home-book.ts";
import { sourceOf } from "./notices/node-notices.ts";
import { idleStanding } from "./notices/standing.ts";
import { notRunningCode } from "./notices/verdict-view.ts";

const retryMs = 60_000;

export async function reportNotRunning(
  { home, data, authoritySecret: file, logLevel }: Pick<ServerOptions, "home" | "data" | "authoritySecret" | "logLevel">,
  { text, next }: { readonly text: string; readonly next: string },
  writeLog: (line: string) => void,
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
}
