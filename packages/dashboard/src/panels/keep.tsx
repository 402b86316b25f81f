/** How long files stay: at least by retention, and at most in cache directories. */
import type { CacheInfo } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, shown } from "../text.ts";

const cacheColumns: readonly Column<CacheInfo>[] = [
  { title: "Directory", kind: "name", cell: ({ path }) => shown(path) },
  { title: "Used", cell: ({ countedMs, usedBytes }) => (countedMs === 0 ? "not counted yet" : formatBytes(usedBytes)) },
  { title: "Size", cell: ({ sizeBytes }) => (sizeBytes === 0 ? "no limit" : formatBytes(sizeBytes)) },
  { title: "Age", cell: ({ ttlMs }) => (ttlMs === 0 ? "no limit" : duration(ttlMs)) },
];

export function RetentionPanel(): JSX.Element {
  return (
    <LoadedPanel title="Retention" answer={useCall("retentionList", {}, { everyMs: 30_000 })}>
      {({ defaults, snapshots, lockedCount, heldCount, waitingCount }) =>
        defaults.length + snapshots.length + lockedCount === 0 ? (
          <Empty title="Nothing is locked" command="cfs admin retention set --help" />
        ) : (
          <>
            <p class="figure">
              <strong>{counted(lockedCount, "locked file")}</strong> and {counted(snapshots.length, "locked snapshot")}
            </p>
            <small>
              {counted(heldCount, "file has", "files have")} a legal hold. {counted(waitingCount, "file waits", "files wait")} for a lock.
            </small>
          </>
        )
      }
    </LoadedPanel>
  );
}

export function CachesPanel(): JSX.Element {
  return (
    <LoadedPanel title="Cache directories" answer={useCall("cacheList", {}, { everyMs: 10_000 })}>
      {({ caches }) =>
        caches.length === 0 ? (
          <Empty title="No directory is a cache" command="cfs admin cache set --help" />
        ) : (
          <Table label="Cache directories" columns={cacheColumns} rows={caches} rowsAtFirst={10} />
        )
      }
    </LoadedPanel>
  );
}
