import { readFileSync } from "node:fs";
import { formatBytes, formatCount, formatDuration } from "@cfs/core";
import { expect, test } from "vitest";
import { planCluster } from "./cluster-plan.ts";
import { measuredCosts as costs } from "./host-needs.ts";
import type { HostNeeds } from "./host-needs.ts";

const group = (count: number, sizeBytes: number, driveClass = "hdd") => ({ count, sizeBytes, driveClass });
const usual = { racks: 1, redundancy: "auto" } as const;
const home = planCluster({ ...usual, hosts: 1, drives: [group(6, 16e12)], fileCount: 20e6 }).needs;
const rack = planCluster({ ...usual, hosts: 12, drives: [group(2, 4e12, "ssd"), group(10, 20e12)], fileCount: 1e9 }).needs;

test("a host has its share of the replicas, and flash for each of its copies", () => {
  const wholeOf = ({ fileCount, dataBytes }: HostNeeds): number =>
    fileCount * costs.stateBytesPerFile + (dataBytes / 2 ** 21) * costs.stateBytesPerSegment;
  expect(home.stateBytes / wholeOf(home)).toBeCloseTo(1);
  expect(rack.stateBytes / wholeOf(rack)).toBeCloseTo(5 / 12);
  expect([home, rack]).toMatchObject([
    { copyCount: 3, lacksFlash: true },
    { copyCount: 2, lacksFlash: false },
  ]);
});

test("the manual has the figures of the plan, and the costs behind them", () => {
  const row = (name: string, cell: (needs: HostNeeds) => string): string => `| ${name} | ${cell(home)} | ${cell(rack)} |`;
  const rows = [
    row("metadata", ({ stateBytes }) => formatBytes(stateBytes)),
    row("flash", ({ flashBytes, copyCount }) => `${formatBytes(flashBytes)} on ${copyCount} drives`),
    row("`--memory` at least", ({ memoryBytesMin }) => formatBytes(memoryBytesMin)),
    row("`--memory` that caches all metadata", ({ memoryBytesForAll }) => formatBytes(memoryBytesForAll)),
    row("rebuild of a disk, processor time", ({ driveRebuildMs }) => formatDuration(driveRebuildMs / 1000)),
    row("fsck, processor time", ({ fsckMs }) => formatDuration(fsckMs / 1000)),
    row("scrub", ({ scrubMs }) => formatDuration(scrubMs / 1000)),
    `| largest size of these runs | ${costs.dataBytes / 1e12} TB in ${formatCount(costs.fileCount)} files |`,
    `| a file | ${costs.recordsPerFile} records, ${costs.stateBytesPerFile} bytes before compression |`,
    `| a segment | ${costs.recordsPerSegment} records, ${costs.stateBytesPerSegment} bytes before compression |`,
    `| fsck | ${costs.fsckUsPerRecord} µs for each record |`,
    `| rebuild | ${formatCount(costs.rebuildUsPerFragment)} µs for each fragment of ${formatBytes(costs.fragmentBytes)} |`,
  ];
  const manual = readFileSync(new URL("../../../../docs/operating/hardware.md", import.meta.url), "utf8");
  expect(rows.filter((line) => !manual.includes(line))).toEqual([]);
});
