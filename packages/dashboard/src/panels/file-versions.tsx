/** What the snapshots and the trash have of the path of the page Files. */
import type { BrowseVersionsReply } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { RestoreAction } from "../actions/restore.tsx";
import { useCall } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { placeLink, sizeText, usePlace } from "../parts/file-place.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment } from "../text.ts";
import { DownloadButton } from "./transfers.tsx";

interface Row {
  readonly source: ComponentChildren;
  readonly timeMs: number;
  readonly size: string;
  readonly action: ComponentChildren;
}

const columns: readonly Column<Row>[] = [
  {
    title: "Kept in",
    kind: "name",
    cell: ({ source, timeMs }) => (
      <>
        <div>{source}</div>
        <small>{moment(timeMs)}</small>
      </>
    ),
  },
  { title: "Size", kind: "number", cell: ({ size }) => size },
  { title: "Action", kind: "number", cell: ({ action }) => action },
];

function rowsOf({ path, versions, deleted }: BrowseVersionsReply): Row[] {
  const inSnapshots = versions.map(({ snapshot, timeMs, facts, isCurrent }) => ({
    source: <a href={placeLink({ path, snapshot })}>{snapshot}</a>,
    timeMs,
    size: sizeText(facts),
    action: (
      <div class="actions">
        {facts.kind === "file" && <DownloadButton path={path} snapshot={snapshot} />}
        {isCurrent ? <Badge tone="plain">as now</Badge> : <RestoreAction request={{ snapshot, path }} path={path} />}
      </div>
    ),
  }));
  const inTrash = deleted.map(({ id, deletedMs, kind, sizeBytes }) => ({
    source: "The trash",
    timeMs: deletedMs,
    size: kind === "file" ? formatBytes(sizeBytes) : kind,
    action: <RestoreAction request={{ path, entryId: id }} path={path} />,
  }));
  return [...inSnapshots, ...inTrash].sort((one, other) => other.timeMs - one.timeMs);
}

export function FileVersionsPanel(): JSX.Element {
  const { path } = usePlace();
  return (
    <LoadedPanel title="Versions" width="half" answer={useCall("browseVersions", { path }, { everyMs: 60_000 })}>
      {(reply) =>
        reply.versions.length + reply.deleted.length === 0 ? (
          <Empty title="There is no earlier version">Neither a snapshot nor the trash has this path.</Empty>
        ) : (
          <Table label="Earlier versions" columns={columns} rows={rowsOf(reply)} rowsAtFirst={5} />
        )
      }
    </LoadedPanel>
  );
}
