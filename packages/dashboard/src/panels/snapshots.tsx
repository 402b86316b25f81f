/** The snapshots, with the space that each one holds. */
import type { SnapshotInfo } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { RestoreAction } from "../actions/restore.tsx";
import { SnapshotCreateAction, SnapshotDeleteAction } from "../actions/snapshots.tsx";
import { useMay } from "../me.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import { Command } from "../parts/command.tsx";
import { placeLink } from "../parts/file-place.tsx";
import { Meter } from "../parts/meter.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment, shown } from "../text.ts";

function SnapshotName({ name }: { readonly name: string }): JSX.Element {
  return useMay("browseDirectory") ? <a href={placeLink({ snapshot: name })}>{shown(name)}</a> : <>{shown(name)}</>;
}

function columnsOf(heldBytes: number): Column<SnapshotInfo>[] {
  return [
    {
      title: "Name",
      order: "name",
      kind: "name",
      cell: ({ name, isScheduled }) => (
        <>
          <SnapshotName name={name} /> {isScheduled && <Badge tone="plain">scheduled</Badge>}
        </>
      ),
    },
    { title: "Directory", order: "path", kind: "name", cell: ({ path }) => shown(path) },
    { title: "Made", order: "-time", isMinor: true, cell: ({ timeMs }) => moment(timeMs) },
    {
      title: "Deleting frees",
      order: "-size",
      isMinor: true,
      kind: "number",
      cell: ({ ownBytes }) => formatBytes(ownBytes),
    },
    { title: "Share", kind: "bar", isMinor: true, cell: ({ ownBytes }) => <Meter part={ownBytes} whole={heldBytes} /> },
  ];
}

export function SnapshotsPanel(): JSX.Element {
  const actions = useActionColumn<SnapshotInfo>(["restoreStart", "snapshotDelete"], ({ name, path }) => (
    <>
      <RestoreAction request={{ snapshot: name }} path={path} />
      <SnapshotDeleteAction name={name} />
    </>
  ));
  // Each call can start a count of the bytes, which reads much of the state.
  const { answer, paging } = useServedPage("snapshotList", { waitMs: 2_000 }, { everyMs: 30_000 });
  const count = paging.page?.matchCount ?? 0;
  const isWhole = paging.query.search === "" && !paging.isTurning;
  return (
    <Panel
      title="All snapshots"
      aside={
        <>
          {answer.data?.isCurrent === false && <small>Files have changed since the last count</small>}
          <SnapshotCreateAction />
        </>
      }
    >
      <Loaded answer={answer}>
        {({ snapshots, heldBytes }) =>
          isWhole && count === 0 ? (
            <Empty title="There are no snapshots">
              A snapshot keeps a directory as it is now, and costs space only when files change.
              <Command text="cfs admin snapshot create --help" />
            </Empty>
          ) : (
            <>
              <p class="figure">
                <strong>{formatBytes(heldBytes)}</strong> only in {isWhole ? counted(count, "snapshot") : "snapshots"}, before compression
                and parity
              </p>
              <Table
                label="Snapshots"
                columns={[...columnsOf(heldBytes), ...actions]}
                rows={snapshots}
                paging={paging}
                keyOf={({ name }) => name}
              />
            </>
          )
        }
      </Loaded>
    </Panel>
  );
}
