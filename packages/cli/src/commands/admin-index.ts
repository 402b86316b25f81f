/** `cfs admin index`: shows, rebuilds and stops the index of all files. */
import type { IndexState } from "@cfs/api";
import { formatBytes, formatCount, formatDuration } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { askIndex } from "../catalog/ask-index.ts";
import { exitCodes } from "../exit.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

function stateText({ state, ageMs, doneRecords, totalRecords }: IndexState): string {
  if (state === "ready") return `ready, ${formatDuration(Math.ceil(ageMs / 1000))} old`;
  if (state === "building") return `building: ${formatCount(doneRecords)} of about ${formatCount(totalRecords)} records`;
  if (state === "stopped") return "stopped; the next question starts it";
  return state === "off" ? "off; the server has --no-index" : state;
}

function printState(index: IndexState, ui: Ui): void {
  const { problem, node, directory, diskBytes, pid, memoryBytes, memoryBytesMax, failures } = index;
  const rows = [
    ["state", stateText(index)],
    ["problem", problem],
    ["files", directory && `${directory} on server ${node}, ${formatBytes(diskBytes)}`],
    ["indexer", pid === 0 ? "" : `process ${pid}, ${formatBytes(memoryBytes)} of ${formatBytes(memoryBytesMax)} of memory`],
    ["failures", failures === 0 ? "" : formatCount(failures)],
  ];
  const known = rows.filter(([, text]) => text !== "");
  ui.result({ index }, () => ui.table(["", ""], known));
}

export function adminIndexCommand(ui: Ui, ended: Ended): Command {
  const status = newCommand({
    name: "status",
    description: "show the state of the index, and where its files are",
    examples: [["cfs admin index status", "the exit code is 3 if it has a problem"]],
  }).action(async ({ server }: ServerFlags) => {
    const { index } = await withAdmin(server, ui, (admin) => admin.indexStatus());
    printState(index, ui);
    if (index.problem !== "") ended.exitCode = exitCodes.unhealthy;
  });
  const rebuild = newCommand({
    name: "rebuild",
    description: "delete the index, and build it again",
    examples: [["cfs admin index rebuild", "shows the progress; the build goes on after Ctrl-C"]],
  }).action(({ server }: ServerFlags) =>
    withAdmin(server, ui, async (admin) => {
      await admin.indexReset({ rebuild: true });
      printState((await askIndex(ui, () => admin.indexStatus())).index, ui);
    }),
  );
  const stop = newCommand({
    name: "stop",
    description: "end the indexer and delete its files, until the next question",
    examples: [["cfs admin index stop", "to keep it off, start the servers with --no-index"]],
  }).action(async ({ server }: ServerFlags) =>
    printState((await withAdmin(server, ui, (admin) => admin.indexReset({ rebuild: false }))).index, ui),
  );
  const command = newCommand({
    name: "index",
    description: "look after the index behind query, find, stale, top-users, top-dirs and du",
    examples: [["cfs admin index status", "its age, its memory and its files"]],
  });
  for (const one of [status, rebuild, stop]) command.addCommand(one);
  return command;
}
