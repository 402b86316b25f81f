/** `cfs admin space` and `cfs admin figures`: the numbers behind the plots of the dashboard. */
import { driveRows, fullnessOf, fullText, heldTexts, usedRows, usedText } from "@cfs/api";
import type { FiguresReply, SpaceReply } from "@cfs/api";
import { formatBytes, formatCount, formatLatency, percent, shownMoment } from "@cfs/core";
import { Option } from "commander";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { printStorage } from "../admin/storage-tables.ts";
import { flag, parseSince } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

const sinceMsDefault = 30_000;

function printSpace(space: SpaceReply, ui: Ui): void {
  const { totalBytes, bucketBytes, bucketOnlyBytes, samples, trend, storage, fileData } = space;
  const inBucket = `in the S3 tier; ${formatBytes(bucketOnlyBytes)} of file data are only there`;
  ui.table(
    ["part", right("size"), right("share"), ""],
    [
      ...driveRows(space).map(({ name, bytes, meaning }) => [name, formatBytes(bytes), percent(bytes, totalBytes), meaning]),
      ["total", formatBytes(totalBytes), "", "the file systems below the drives"],
      ...(bucketBytes + bucketOnlyBytes === 0 ? [] : [["bucket", formatBytes(bucketBytes), "", inBucket]]),
    ],
  );
  const { usedBytes = 0, availableBytes = 0 } = samples.at(-1) ?? {};
  ui.print();
  if (storage !== null) printStorage(storage, ui);
  ui.print(`file data: ${usedText({ usedBytes, availableBytes })}; ${trend.text}; ${fullText(fullnessOf(space))}`);
  for (const { name, bytes } of usedRows(space)) ui.print(`  ${formatBytes(bytes)} ${name}`);
  if (fileData !== null) ui.printLines(heldTexts(fileData));
  if (storage !== null && storage.writableBytes < availableBytes)
    ui.print(`at least ${formatBytes(storage.writableBytes)} fit at once, because new data can cost more than resting data`);
}

export function adminSpaceCommand(ui: Ui): Command {
  return newCommand({
    name: "space",
    description: "show where each byte is, the trend, and when the cluster will be full",
    examples: [
      ["cfs admin space", "files, snapshots, trash, parity and the rest"],
      ["cfs admin space --json | jq .storage", "codes, classes, and what is still to move"],
      ["cfs admin space --json | jq .samples", "the used space of up to a year"],
    ],
  }).action(async ({ server }: ServerFlags) => {
    const space = await withAdmin(server, ui, (admin) => admin.space());
    ui.result(space, () => printSpace(space, ui));
  });
}

const hoursByRange = { hour: 1, day: 24, week: 7 * 24, month: 30 * 24 };

interface FiguresFlags extends ServerFlags {
  readonly since?: number;
  readonly range?: keyof typeof hoursByRange;
}

function printFigures({ steps, stepMs, silentNodes }: FiguresReply, ui: Ui): void {
  const latencies = (...all: readonly number[]): string[] => all.map((ms) => (ms === 0 ? "-" : formatLatency(ms * 1000)));
  ui.table(
    ["time", ...["ops/s", "read/s", "written/s", "read", "p99", "commit", "p99"].map(right)],
    steps.map(({ timeMs, operations, readBytes, writtenBytes, readMeanMs, readP99Ms, commitMeanMs, commitP99Ms }) => [
      shownMoment(timeMs).slice(stepMs < 60_000 ? 11 : 0),
      formatCount(operations),
      formatBytes(readBytes),
      formatBytes(writtenBytes),
      ...latencies(readMeanMs, readP99Ms, commitMeanMs, commitP99Ms),
    ]),
  );
  if (silentNodes.length > 0) ui.note(`the share of these servers is missing: ${silentNodes.join(", ")}`);
}

export function adminFiguresCommand(ui: Ui): Command {
  return newCommand({
    name: "figures",
    description: "show operations, throughput and latency of the last minutes, or up to a month",
    examples: [
      ["cfs admin figures", "the last 30 seconds, in steps of two"],
      ["cfs admin figures --since 15m --json", "all steps of two seconds that the servers keep"],
      ["cfs admin figures --range day", "the last 24 hours, in steps of five minutes"],
    ],
  })
    .option("--since <when>", "a duration such as 5m, or a moment in UTC", flag(parseSince))
    .addOption(new Option("--range <range>", "a longer time, in longer steps").choices(Object.keys(hoursByRange)))
    .action(async ({ server, since, range }: FiguresFlags) => {
      const rangeMs = range === undefined ? 0 : 3_600_000 * hoursByRange[range];
      const sinceMs = since ?? Date.now() - (rangeMs || sinceMsDefault);
      const figures = await withAdmin(server, ui, (admin) => admin.figures({ sinceMs, rangeMs }));
      ui.result(figures, () => printFigures(figures, ui));
    });
}
