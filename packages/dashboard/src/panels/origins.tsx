/**
 * The directories that show a bucket: what is listed, cached and dirty, and what it costs in
 * requests.
 */
import type { OriginInfo } from "@cfs/api";
import { counted, formatBytes, formatCount, formatDuration } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { sentence, shown } from "../text.ts";

function stateOf({ problem, isRemoving, conflictCount }: OriginInfo): JSX.Element {
  if (isRemoving) return <Badge tone="note">being removed</Badge>;
  if (problem !== "") return <Badge tone="warning">fails</Badge>;
  return conflictCount === 0 ? <Badge tone="ok">works</Badge> : <Badge tone="warning">{counted(conflictCount, "conflict")}</Badge>;
}

function dirtyText({ hasWriteBack, dirtyCount, dirtyBytes, goneCount, lagMs }: OriginInfo): string {
  if (!hasWriteBack) return "read-only";
  if (dirtyCount + goneCount === 0) return "nothing";
  return `${counted(dirtyCount + goneCount, "change")}, ${formatBytes(dirtyBytes)}, ${formatDuration(lagMs / 1000)} behind`;
}

function cachedText({ cachedBytes, sizeBytes }: OriginInfo): string {
  return formatBytes(cachedBytes) + (sizeBytes === 0 ? "" : ` of ${formatBytes(sizeBytes)}`);
}

function requestsText({ listCount, headCount, getCount, putCount, deleteCount, hasWriteBack }: OriginInfo): string {
  const writes = hasWriteBack ? `, ${formatCount(putCount)} PUT, ${formatCount(deleteCount)} DELETE` : "";
  return `${formatCount(listCount)} LIST, ${formatCount(headCount)} HEAD, ${formatCount(getCount)} GET${writes}`;
}

const columns: readonly Column<OriginInfo>[] = [
  { title: "Directory", kind: "name", cell: ({ path }) => shown(path) },
  { title: "Bucket", kind: "name", isMinor: true, cell: ({ url }) => shown(url) },
  { title: "State", cell: stateOf },
  { title: "Listed", isMinor: true, cell: ({ fileCount, listedBytes }) => `${counted(fileCount, "file")}, ${formatBytes(listedBytes)}` },
  { title: "Cached", cell: cachedText, by: ({ cachedBytes }) => cachedBytes },
  { title: "Dirty", cell: dirtyText, by: ({ dirtyBytes }) => dirtyBytes },
  { title: "Requests", isMinor: true, cell: requestsText },
  { title: "Fetched", kind: "number", isMinor: true, cell: ({ fetchedBytes }) => formatBytes(fetchedBytes) },
  { title: "Skipped keys", kind: "number", isMinor: true, cell: ({ skippedCount }) => formatCount(skippedCount) },
];

/** One store that is down fails all its origins. */
const problemsShown = 5;

export function OriginsPanel(): JSX.Element {
  return (
    <LoadedPanel title="Origins" answer={useCall("originStatus", {}, { everyMs: 5_000 })}>
      {({ origins }) =>
        origins.length === 0 ? (
          <Empty title="No directory shows a bucket" command="cfs admin origin add --help" />
        ) : (
          <>
            <Table label="Directories that show a bucket" columns={columns} rows={origins} rowsAtFirst={10} />
            {origins
              .filter(({ problem }) => problem !== "")
              .slice(0, problemsShown)
              .map(({ path, problem }) => (
                <p class="stale obstacle">{sentence(`${path}: ${problem}`)}</p>
              ))}
          </>
        )
      }
    </LoadedPanel>
  );
}
