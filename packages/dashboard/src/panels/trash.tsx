/** What the trash has from below one directory, with one row for each deleted tree. */
import type { DeletedEntry } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { RestoreAction } from "../actions/restore.tsx";
import { FileLink, lastName, pathIn, useListing, usePlace } from "../parts/file-place.tsx";
import { useServedPage } from "../parts/paging.ts";
import { LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment, shown, userName } from "../text.ts";

const columns: readonly Column<DeletedEntry>[] = [
  { title: "Path", order: "path", kind: "name", cell: ({ path, kind }) => <FileLink kind={kind} name={path} path={path} /> },
  {
    title: "Size",
    order: "-size",
    kind: "number",
    isMinor: true,
    cell: ({ kind, sizeBytes }) => (kind === "file" ? formatBytes(sizeBytes) : kind),
  },
  { title: "Owner", order: "owner", isMinor: true, cell: ({ uid }) => userName(uid) },
  { title: "Deleted", order: "-deleted", isMinor: true, cell: ({ deletedMs }) => moment(deletedMs) },
  { title: "Kept until", isMinor: true, cell: ({ expiresMs }) => expiresMs > 0 && moment(expiresMs) },
  { title: "Action", kind: "number", cell: ({ path, id }) => <RestoreAction request={{ path, entryId: id }} path={path} /> },
];

function Deleted({ path, isLive }: { readonly path: string; readonly isLive: boolean }): JSX.Element {
  const { answer, paging } = useServedPage("browseTrash", { path }, { everyMs: 10_000, limit: 10 });
  // As after `rm -r PATH/*`. Further up, the last deletes would be those of many users.
  const own = answer.data?.entries.filter((entry) => entry.path === pathIn(path, lastName(entry.path))) ?? [];
  const all = (
    <RestoreAction
      label="Restore the last deletes"
      title={`Restore the last deletes in ${shown(path)}`}
      request={{ path }}
      path={path}
      isFixed
    />
  );
  return (
    <LoadedPanel title="Deleted files" aside={isLive && path !== "" && own.length > 1 && all} answer={answer}>
      {({ entries, isUnset }) => (
        <Table
          label="Entries of the trash"
          columns={columns}
          rows={entries}
          paging={paging}
          empty={
            <p class="soft">
              {isUnset ? "No trash is set here." : "The trash has nothing from here."} A snapshot may have your file: open one under
              Versions, or on the page Snapshots.
            </p>
          }
        />
      )}
    </LoadedPanel>
  );
}

export function AllDeletedPanel(): JSX.Element {
  return <Deleted path="" isLive />;
}

export function DeletedHerePanel(): JSX.Element | null {
  const { snapshot } = usePlace();
  const { data } = useListing();
  if (snapshot !== "" || data === undefined || (data.facts?.kind ?? "directory") !== "directory") return null;
  return <Deleted key={data.path} path={data.path} isLive={data.facts !== null} />;
}
