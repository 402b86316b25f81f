/** `cfs admin workers`: the background work of the servers. */
import type { WorkerReport } from "@cfs/api";
import { counted, formatBytes, formatCount, formatDuration, formatItemProgress, formatThroughput, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface WorkersFlags extends ServerFlags {
  readonly start?: string;
}

/** Shorter waits are the ordinary course of work. */
const shownWaitMs = 10_000;

function bytesText({ progress }: WorkerReport): string {
  if (progress === null) return "";
  const { doneBytes, remainingBytes, bytesPerSecond, remainingMs } = progress;
  if (remainingBytes === 0) return `${formatBytes(doneBytes)} done`;
  const pace = remainingMs === 0 ? "" : `, ${formatThroughput(bytesPerSecond)}, about ${formatDuration(remainingMs / 1000)}`;
  return `${formatBytes(doneBytes)} done, ${formatBytes(remainingBytes)} left${pace}`;
}

function progressText(worker: WorkerReport): string {
  const walked = worker.walkedCount === 0 ? "" : `${formatCount(worker.walkedCount)} visited`;
  const waiting = worker.waitingCount === 0 ? "" : `${formatCount(worker.waitingCount)} unfinished`;
  const read = worker.readCount === 0 ? "" : `${counted(worker.readCount, "record")} read`;
  const items = worker.items ? shownText(formatItemProgress(worker.items)) : "";
  const waited = worker.waitedMs < shownWaitMs ? "" : `work has waited ${formatDuration(worker.waitedMs / 1000)}`;
  return [waited, items, walked, waiting, bytesText(worker), read].filter((text) => text !== "").join(", ");
}

function printWorkers(workers: readonly WorkerReport[], ui: Ui): void {
  const stateOf = ({ state, isStuck }: WorkerReport): string => (isStuck ? "stuck" : state.slice("WORKER_".length).toLowerCase());
  ui.table(
    [right("server"), "worker", "state", "task", "progress"],
    workers.map((worker) => [String(worker.node), shownText(worker.name), stateOf(worker), shownText(worker.task), progressText(worker)]),
  );
  for (const { node, name, state, failures, lastError, lastErrorMs, isStuck, waitedMs } of workers) {
    if (lastError === "" && !isStuck) continue;
    const who = `${shownText(name)} on server ${node}`;
    ui.print();
    if (state === "WORKER_STOPPED") {
      ui.print(`${who} is stopped after a defect of cfs: ${shownText(lastError)}`);
      ui.print(`  please report it with the file stopped-${shownText(name)}.txt from a drive of that server`);
      ui.print(`  after an upgrade, or to try again: cfs admin workers --start ${shownText(name)}`);
    } else if (isStuck) {
      ui.print(
        `${who} is stuck for ${formatDuration(waitedMs / 1000)}: ${shownText(lastError) || "it makes no progress, and reports no error"}`,
      );
      ui.print("  manual: docs/operating/workers.md#stuck-work");
    } else if (failures === 0) ui.print(`${who} has failed: ${shownText(lastError)}`);
    else
      ui.print(
        `${who} failed ${failures === 1 ? "once" : `${failures} times, last`} at ${new Date(lastErrorMs).toISOString()}: ${shownText(lastError)}`,
      );
  }
}

/** False while a worker is stopped or stuck. */
async function runWorkers({ server, start }: WorkersFlags, ui: Ui): Promise<boolean> {
  if (start !== undefined) {
    const { nodes } = await withAdmin(server, ui, (admin) => admin.workerStart({ name: start }));
    const where = `on server${nodes.length === 1 ? "" : "s"} ${nodes.join(", ")}`;
    ui.result({ worker: start, nodes }, () =>
      ui.print(`${shownText(start)} ${nodes.length === 0 ? "was not stopped" : `is no longer stopped ${where}`}`),
    );
    return true;
  }
  const { workers, servers, silentNodes } = await withAdmin(server, ui, (admin) => admin.workerList());
  ui.result({ workers, servers, silentNodes }, () => {
    printWorkers(
      workers.toSorted((one, other) => one.node - other.node),
      ui,
    );
    if (servers.length > 0) ui.print();
    for (const { node, readCount } of servers) ui.print(`server ${node} has read ${counted(readCount, "record")} since its start`);
    for (const node of silentNodes) ui.print(`server ${node} did not report its workers; it may run an older release`);
  });
  return workers.every(({ state, isStuck }) => state !== "WORKER_STOPPED" && !isStuck);
}

export function adminWorkersCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "workers",
    description: "show the background work of the servers, with its progress and last error",
    examples: [
      ["cfs admin workers", "the exit code is 3 if a worker is stuck, or a defect has stopped one"],
      ["cfs admin workers --start reclaimer", "starts a stopped worker again"],
    ],
  })
    .option("--start <worker>", "start this worker wherever a defect has stopped it")
    .action((flags: WorkersFlags) => exitByHealth(ended, runWorkers(flags, ui)));
}
