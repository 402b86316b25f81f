/** What dedupe and compression save. */
import type { ReduceSavings } from "@cfs/api";
import { estimateText } from "@cfs/api/space-figures";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Meter } from "../parts/meter.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";

type Step = readonly [title: string, field: keyof ReduceSavings];

const steps: readonly Step[] = [
  ["Before reduction", "logicalBytes"],
  ["Saved by dedupe", "dedupeSavedBytes"],
  ["Saved by compression", "compressionSavedBytes"],
  ["Saved by deltas", "deltaSavedBytes"],
];

function stepColumns(savings: ReduceSavings): Column<Step>[] {
  return [
    { title: "At the last count", cell: ([title]) => title },
    { title: "Size", kind: "number", cell: ([, field]) => estimateText(savings[field]) },
    { title: "Share", cell: ([, field]) => <Meter part={savings[field]} whole={savings.logicalBytes} /> },
  ];
}

export function ReducePanel(): JSX.Element {
  return (
    <LoadedPanel title="Data reduction" answer={useCall("reduceList", {}, { everyMs: 10_000 })}>
      {({ directories, savings }) =>
        directories.length === 0 ? (
          <Empty title="No directory has dedupe or zstd" command="cfs admin reduce set --help" />
        ) : savings ? (
          <Table label="Savings" columns={stepColumns(savings)} rows={steps} />
        ) : (
          <Empty title="The savings are not counted yet" />
        )
      }
    </LoadedPanel>
  );
}
