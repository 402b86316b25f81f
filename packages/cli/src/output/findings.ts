/** Prints what a salvage or a repair finds, as it comes, because the list can be very long. */
import { formatBytes, formatCount } from "@cfs/core";
import type { Finding, FindingCounts } from "@cfs/server/salvage";
import type { Ui } from "./output.ts";

export function printFinding(finding: Finding, ui: Ui): void {
  const { kind, path, reason, sizeBytes, missingBytes = 0 } = finding;
  const amount =
    missingBytes === 0 ? "" : ` lacks ${formatBytes(missingBytes)}${sizeBytes === undefined ? "" : ` of ${formatBytes(sizeBytes)}`}`;
  ui.item("findings", finding, () =>
    ui.print(`${ui.paint("yellow", kind.padEnd(10))}  ${path === undefined ? "" : `${path}${amount}: `}${reason}`),
  );
}

export function countsText({ incomplete, lost, nameless }: FindingCounts): string {
  return `incomplete files: ${formatCount(incomplete)}; lost names: ${formatCount(lost)}; without their name: ${formatCount(nameless)}`;
}
