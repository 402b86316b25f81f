/** The rate limits of tenants and machines, and how much of them is used. */
import type { Rate } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

function usedOf(used: number, limit: number, format: (value: number) => string): string {
  return limit === 0 ? format(used) : `${format(used)} of ${format(limit)}`;
}

const columns: readonly Column<Rate>[] = [
  { title: "For", kind: "name", cell: ({ kind, name }) => (kind === "background" ? "background work" : `${kind} ${shown(name)}`) },
  {
    title: "Bytes/s",
    kind: "number",
    cell: (rate) => usedOf(rate.bytesPerSec, rate.limitBytesPerSec, formatBytes),
    by: (rate) => rate.bytesPerSec,
  },
  { title: "Operations/s", kind: "number", isMinor: true, cell: (rate) => usedOf(rate.opsPerSec, rate.limitOpsPerSec, formatCount) },
  { title: "Weight", kind: "number", isMinor: true, cell: ({ weight }) => (weight === 0 ? "usual" : formatCount(weight)) },
  { title: "State", cell: ({ missesTarget, isHeld }) => (missesTarget ? "misses its latency target" : isHeld ? "at its limit" : "fine") },
];

export function RatesPanel(): JSX.Element {
  return (
    <LoadedPanel title="Rate limits" answer={useCall("rateList", {}, { everyMs: 5_000 })}>
      {({ rates }) =>
        rates.length === 0 ? (
          <Empty title="Nobody has a rate limit" command="cfs admin rate set --help" />
        ) : (
          <Table label="Rate limits" columns={columns} rows={rates} rowsAtFirst={10} />
        )
      }
    </LoadedPanel>
  );
}
