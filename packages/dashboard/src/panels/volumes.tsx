/** The block volumes. */
import type { Volume } from "@cfs/api";
import { volumeStateOf } from "@cfs/api/mount-states";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { VolumeActions, VolumeCreateAction } from "../actions/volumes.tsx";
import { useActionColumn } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown, withTenant } from "../text.ts";

function stateOf(volume: Volume): JSX.Element {
  const state = volumeStateOf(volume);
  return <Badge tone={state === "available" ? "plain" : state === "in-use" ? "ok" : "warning"}>{state}</Badge>;
}

function figureColumn(title: string, text: (volume: Volume) => string): Column<Volume> {
  return { title, order: `-${title.toLowerCase()}`, kind: "number", cell: (volume) => (volume.state === "unknown" ? "–" : text(volume)) };
}

const columns: readonly Column<Volume>[] = [
  { title: "Volume", order: "name", kind: "name", cell: withTenant },
  { title: "State", order: "state", isMinor: true, cell: stateOf },
  figureColumn("Size", ({ sizeBytes }) => formatBytes(sizeBytes)),
  { ...figureColumn("Used", ({ usedBytes }) => formatBytes(usedBytes)), isMinor: true },
  { ...figureColumn("Snapshots", ({ snapshotCount }) => formatCount(snapshotCount)), isMinor: true },
  { title: "Open on", kind: "name", isMinor: true, cell: ({ openOn }) => shown(openOn.join(", ")) || "–" },
  {
    title: "Attached to",
    kind: "name",
    isMinor: true,
    cell: ({ writer, movingTo }) => shown(movingTo ? `${writer} (moving to ${movingTo})` : writer) || "–",
  },
];

export function VolumesPanel(): JSX.Element {
  const actions = useActionColumn<Volume>(["volumeChange", "volumeDelete"], (volume) => <VolumeActions volume={volume} />);
  const { answer, paging } = useServedPage("volumeList", {}, { everyMs: 5_000 });
  const empty = <Empty title="There is no volume" command="cfs volume create --help" />;
  return (
    <LoadedPanel title="Volumes" aside={<VolumeCreateAction />} answer={answer}>
      {({ volumes }) => (
        <Table label="List of volumes" columns={[...columns, ...actions]} rows={volumes} keyOf={withTenant} paging={paging} empty={empty} />
      )}
    </LoadedPanel>
  );
}
