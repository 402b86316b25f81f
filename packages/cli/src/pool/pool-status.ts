/** The status of a pool, as people read it. */
import { formatBytes, formatCount, shownText } from "@cfs/core";
import type { PoolStatus } from "@cfs/pool";
import { printDisksOfPool } from "../admin/disk-tables.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import { renderProgress } from "../output/progress.ts";
import { scrubText } from "../output/scrub-text.ts";

const styleByHealth = { ok: "green", degraded: "yellow", failed: "red" } as const;

export function healthLine({ health, tolerance }: PoolStatus, ui: Ui): string {
  const margin =
    tolerance === 0 ? "no further drive may fail" : tolerance === 1 ? "any one drive may fail" : `any ${tolerance} drives may fail`;
  return ui.paint(styleByHealth[health], health) + (health === "failed" ? "" : `, ${margin}`);
}

export function printRemarks({ problems, notes }: PoolStatus, ui: Ui): void {
  for (const problem of problems) ui.print(`${ui.paint("red", "!")} ${shownText(problem)}`);
  for (const note of notes) ui.print(`${ui.paint("yellow", "note:")} ${shownText(note)}`);
}

export function printPoolStatus(status: PoolStatus, ui: Ui): void {
  const { mountpoint, pid, lag, job, content, scrubbedAt, hasPassthrough } = status;
  ui.print(`health      ${healthLine(status, ui)}`);
  ui.print(
    `mounted     ${mountpoint === null ? "no" : `at ${shownText(mountpoint)} (process ${pid}, passthrough ${hasPassthrough ? "on" : "off"})`}`,
  );
  if (mountpoint !== null)
    ui.print(`parity lag  ${lag.seconds.toFixed(1)} s, ${formatBytes(lag.bytes)} (at most ${lag.secondsMax.toFixed(1)} s since the mount)`);
  ui.print(`content     ${content.filter(({ problem }) => problem === null).length} of ${content.length} copies are current`);
  ui.print(`last scrub  ${scrubbedAt?.replace(/T(.{5}).*/, " $1 UTC") ?? "never"}`);
  if (status.scrub !== undefined) ui.print(`scrub       ${scrubText(status.scrub)}`);
  if (job !== null)
    ui.print(
      `running     ${renderProgress({ label: job.label, unit: "bytes", total: job.totalBytes || null }, job.doneBytes, job.bytesPerSecond || null)}`,
    );
  ui.print();
  const numbers = ["files", "used", "free"].map(right);
  ui.table(
    ["drive", "state", ...numbers, "path"],
    status.drives.map(({ name, role, state, files, usedBytes, freeBytes, path }) => [
      shownText(name),
      ui.paint(state === "ok" ? "green" : "yellow", state),
      role === "data" ? formatCount(files) : "",
      formatBytes(usedBytes),
      state === "missing" ? "" : formatBytes(freeBytes),
      shownText(path),
    ]),
  );
  printDisksOfPool(status.drives, ui);
  printRemarks(status, ui);
}
