/** The quotas that are nearest to a limit. */
import type { Quota, QuotaLimit } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

function ofLimit(used: number | undefined, limit: QuotaLimit | null | undefined, format: (value: number) => string): string {
  const { hard = 0, soft = 0 } = limit ?? {};
  return hard + soft === 0 ? format(used ?? 0) : `${format(used ?? 0)} of ${format(hard || soft)}`;
}

function stateOf({ state, isCounted }: Quota): string {
  return state === "full" ? "Full" : state === "soft" ? "Above its soft limit" : isCounted ? "OK" : "Counting";
}

const columns: readonly Column<Quota>[] = [
  { title: "Quota of", kind: "name", cell: ({ kind, id, path }) => (kind === "directory" ? shown(path) : `${kind} ${id}`) },
  { title: "Bytes", cell: ({ used, bytes }) => ofLimit(used?.bytes, bytes, formatBytes) },
  { title: "Inodes", cell: ({ used, inodes }) => ofLimit(used?.inodes, inodes, formatCount) },
  { title: "State", cell: stateOf },
];

export function QuotasPanel(): JSX.Element {
  return (
    <LoadedPanel title="Fullest quotas" answer={useCall("quotaList", { target: null, after: "", onlyFullest: true }, { everyMs: 10_000 })}>
      {({ quotas }) =>
        quotas.length === 0 ? (
          <Empty title="No directory, user or group has a quota" command="cfs admin quota set --help" />
        ) : (
          <Table label="Quotas" columns={columns} rows={quotas} rowsAtFirst={10} />
        )
      }
    </LoadedPanel>
  );
}
