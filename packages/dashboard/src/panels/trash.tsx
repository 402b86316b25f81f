/** What the trash has from below one directory, with one row for each deleted tree. */
import type { BrowseTrashReply, DeletedEntry } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { RestoreAction } from "../actions/restore.tsx";
import { post, usePoll } from "../api.ts";
import { FileLink, lastName, pathIn, useListing, usePlace } from "../parts/file-place.tsx";
import { LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment, shown, userName } from "../text.ts";

const rowsMax = 2_000;

const columns: readonly Column<DeletedEntry>[] = [
  { title: "Path", kind: "name", cell: ({ path, kind }) => <FileLink kind={kind} name={path} path={path} />, by: ({ path }) => path },
  { title: "Size", kind: "number", isMinor: true, cell: ({ kind, sizeBytes }) => (kind === "file" ? formatBytes(sizeBytes) : kind) },
  { title: "Owner", isMinor: true, cell: ({ uid }) => userName(uid) },
  { title: "Deleted", isMinor: true, cell: ({ deletedMs }) => moment(deletedMs), by: ({ deletedMs }) => deletedMs },
  { title: "Kept until", isMinor: true, cell: ({ expiresMs }) => expiresMs > 0 && moment(expiresMs) },
  { title: "Action", kind: "number", cell: ({ path, id }) => <RestoreAction request={{ path, entryId: id }} path={path} /> },
];

/** The newest of the first pages. The trash has no order by time. */
async function search(path: string, pageCount: number, signal: AbortSignal): Promise<BrowseTrashReply> {
  let found: BrowseTrashReply = { entries: [], next: "", isUnset: false };
  for (let count = 0; count === 0 || (count < pageCount && found.next !== ""); count++) {
    const page = await post<BrowseTrashReply>("browseTrash", { path, after: found.next }, { signal });
    const entries = [...found.entries, ...page.entries].sort((one, other) => other.deletedMs - one.deletedMs);
    found = { ...page, entries: entries.slice(0, rowsMax) };
  }
  return found;
}

function Deleted({ path, isLive }: { readonly path: string; readonly isLive: boolean }): JSX.Element {
  const [pageCount, setPageCount] = useState(1);
  const answer = usePoll(["deleted", path, pageCount], (signal) => search(path, pageCount, signal), { everyMs: 10_000 * pageCount });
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
      {({ entries, next, isUnset }) => (
        <>
          {entries.length > 0 && <Table label="Entries of the trash" columns={columns} rows={entries} rowsAtFirst={5} />}
          {entries.length === 0 && next === "" && (
            <p class="soft">
              {isUnset ? "No trash is set here." : "The trash has nothing from here."} A snapshot may have your file: open one under
              Versions, or on the page Snapshots.
            </p>
          )}
          {(next !== "" || entries.length === rowsMax) && (
            <small>This is only a part of the trash. Open a directory to see its own deletes first.</small>
          )}
          {next !== "" && (
            <button type="button" class="more" onClick={() => setPageCount(4 * pageCount)}>
              Search further
            </button>
          )}
        </>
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
