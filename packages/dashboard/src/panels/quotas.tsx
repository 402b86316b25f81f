/** The quotas. Those nearest to a limit come first. */
import type { Quota, QuotaLimit } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useServedPage } from "../parts/paging.ts";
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
  { title: "Quota of", order: "name", kind: "name", cell: ({ kind, id, path }) => (kind === "directory" ? shown(path) : `${kind} ${id}`) },
  { title: "Bytes", order: "-bytes", cell: ({ used, bytes }) => ofLimit(used?.bytes, bytes, formatBytes) },
  { title: "Inodes", order: "-inodes", cell: ({ used, inodes }) => ofLimit(used?.inodes, inodes, formatCount) },
  { title: "State", cell: stateOf },
];

export function QuotasPanel(): JSX.Element {
  const { answer, paging } = useServedPage("quotaList", { onlyFullest: true }, { everyMs: 10_000, limit: 10 });
  const empty = <Empty title="No directory, user or group has a quota" command="cfs admin quota set --help" />;
  return (
    <LoadedPanel title="Fullest quotas" answer={answer}>
      {({ quotas }) => <Table label="Quotas" columns={columns} rows={quotas} paging={paging} empty={empty} />}
    </LoadedPanel>
  );
}
