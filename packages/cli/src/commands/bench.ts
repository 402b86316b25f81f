/** `cfs bench PATH`: the well-known figures of any mounted file system. */
import { performance } from "node:perf_hooks";
import { formatBytes, formatCount, formatDuration, formatLatency, formatThroughput, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { limitText } from "../bench/limits.ts";
import { type BenchOptions, type Figure, blockBytes, transferBytes } from "../bench/plan.ts";
import { withReadings } from "../bench/readings.ts";
import type { Readings } from "../bench/readings.ts";
import { runBenchSteps } from "../bench/run.ts";
import { countBetween, flag, parseDuration, parsePath, parseSize, UsageError, within } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

const defaults = { sizeBytes: 256 * 1024 * 1024, fileCount: 1000, threadCount: 8, seconds: 3 } as const;

function parseFileSize(text: string): number {
  const bytes = parseSize(text);
  if (bytes < transferBytes || bytes % blockBytes !== 0) throw new UsageError(`"${text}" is not a multiple of 4K of at least 1M`);
  return Math.ceil(bytes / transferBytes) * transferBytes;
}

function parseSeconds(text: string): number {
  return /^[\d\s]+$/.test(text) ? countBetween(1, 3600)(text) : Math.round(within(parseDuration, "1s", "1h")(text) / 1000);
}

function row(figure: Figure): readonly string[] {
  const value = figure.unit === "MB/s" ? formatThroughput(figure.value * 1e6) : `${formatCount(figure.value)} /s`;
  const { latencyUs } = figure;
  const latencies = [latencyUs.p50, latencyUs.p99, latencyUs.max].map(formatLatency);
  return [figure.name, String(figure.threads), value, ...latencies, figure.how ?? ""];
}

export function runBench(options: BenchOptions, ui: Ui): Promise<void> {
  return withReadings(options.path, ui.signal, (readings) => measure(options, readings, ui));
}

async function measure(options: BenchOptions, readings: Readings, ui: Ui): Promise<void> {
  const beganMs = performance.now();
  ui.print(`${options.path}: one file of ${formatBytes(options.sizeBytes)}, ${formatCount(options.fileCount)} small files for each thread`);
  const clear = ui.stderr.isTerminal ? "\r\u001B[K" : "";
  const figures = await runBenchSteps(options, {
    signal: ui.signal,
    readings,
    onStep: (name) => {
      if (ui.stderr.isTerminal && !ui.isJson) ui.stderr.write(`${clear}${name} …`);
    },
    onFigure: () => {
      if (ui.stderr.isTerminal && !ui.isJson) ui.stderr.write(clear);
    },
  });
  const seconds = (performance.now() - beganMs) / 1000;
  ui.result({ options, tookSeconds: seconds, figures, notMeasured: [...readings.gaps] }, () => {
    const columns = ["step", ...["threads", "result", "p50", "p99", "max"].map(right), ""];
    ui.table(columns, figures.map(row));
    ui.print("");
    ui.table(
      ["step", right("threads"), "limited by"],
      figures.map((figure) => [figure.name, String(figure.threads), shownText(limitText(figure))]),
    );
    for (const gap of readings.gaps) ui.print(`${ui.paint("yellow", "!")} not measured: ${shownText(gap)}`);
    ui.print(ui.paint("dim", `took ${formatDuration(seconds)}; compare it only with figures of the same machine`));
  });
}

interface BenchFlags {
  readonly size: number;
  readonly files: number;
  readonly threads: number;
  readonly seconds: number;
  readonly transport?: true;
}

export function benchCommand(ui: Ui): Command {
  return newCommand({
    name: "bench",
    description: "measure the speed of a mounted file system and name its limit, or compare the transports",
    examples: [
      ["cfs bench ./mnt", "takes about 20 seconds and deletes its files"],
      ["cfs bench /tmp --size 1G --threads 16", "the local disk, for comparison"],
      ["cfs bench ./mnt --json > before.json", "the figures for a script"],
      ["cfs bench --transport", "compares TCP with each provider of libfabric on this machine"],
    ],
  })
    .argument("[path]", "a directory of the file system to measure", flag(parsePath))
    .addOption(new Option("--size <size>", "the size of the large file").argParser(flag(parseFileSize)).default(defaults.sizeBytes, "256M"))
    .option("--files <count>", "the number of small files for each thread", flag(countBetween(1, 1_000_000)), defaults.fileCount)
    .option("--threads <count>", "the number of threads in parallel steps", flag(countBetween(1, 64)), defaults.threadCount)
    .option("--seconds <duration>", "the length of each random step", flag(parseSeconds), defaults.seconds)
    .option("--transport", "compare the transports instead; it needs no path")
    .action(async (path: string | undefined, flags: BenchFlags) => {
      if (path === undefined && !flags.transport) throw new UsageError("missing required argument 'path'; see: cfs bench --help");
      if (path !== undefined && flags.transport) throw new UsageError("--transport takes no value and no path: it compares all transports");
      if (path === undefined) return (await import("../bench/transports.ts")).runTransportBench(flags.seconds, ui);
      await runBench({ path, sizeBytes: flags.size, fileCount: flags.files, threadCount: flags.threads, seconds: flags.seconds }, ui);
    });
}
