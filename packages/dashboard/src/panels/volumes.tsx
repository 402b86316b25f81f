/** The block volumes. The server searches and pages them, because each row costs it several reads. */
import type { Volume } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useCall } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { firstOfPage, Pager, Search } from "../parts/pager.tsx";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const pageRows = 25;

function stateOf({ state, openOn }: Volume): JSX.Element {
  if (state !== "ready") return <Badge tone="warning">{state}</Badge>;
  return openOn.length > 0 ? <Badge tone="ok">open</Badge> : <Badge tone="plain">ready</Badge>;
}

function figureColumn(title: string, text: (volume: Volume) => string): Column<Volume> {
  return { title, kind: "number", cell: (volume) => (volume.state === "unknown" ? "–" : text(volume)) };
}

const columns: readonly Column<Volume>[] = [
  { title: "Volume", kind: "name", cell: ({ name, tenant }) => shown(tenant === "" ? name : `${name} (tenant ${tenant})`) },
  { title: "State", cell: stateOf },
  figureColumn("Size", ({ sizeBytes }) => formatBytes(sizeBytes)),
  figureColumn("Used", ({ usedBytes }) => formatBytes(usedBytes)),
  { ...figureColumn("Snapshots", ({ snapshotCount }) => formatCount(snapshotCount)), isMinor: true },
  { title: "Open on", kind: "name", isMinor: true, cell: ({ openOn }) => shown(openOn.join(", ")) || "–" },
];

export function VolumesPanel(): JSX.Element {
  const [view, setView] = useState({ search: "", skipCount: 0 });
  const answer = useCall("volumeList", { ...view, countMax: pageRows }, { everyMs: 5_000 });
  const count = answer.data?.totalCount ?? 0;
  const first = firstOfPage(view.skipCount, pageRows, count);
  const turn = (skipCount: number): void => setView((old) => ({ ...old, skipCount }));
  useEffect(() => turn(first), [first]);
  return (
    <Panel title="Volumes" aside={<Search label="Find a volume" onSearch={(search) => setView({ search, skipCount: 0 })} />}>
      <Loaded answer={answer}>
        {({ volumes }) => {
          if (count > 0) return <Table label="List of volumes" columns={columns} rows={volumes} rowsAtFirst={pageRows} />;
          if (view.search !== "") return <Empty title="No volume fits this search" />;
          return <Empty title="There is no volume" command="cfs volume create --help" />;
        }}
      </Loaded>
      <Pager label="Volumes" first={first} pageRows={pageRows} count={count} onTurn={turn} />
    </Panel>
  );
}
