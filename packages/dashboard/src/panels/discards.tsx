/** The discarded directories that the servers still delete. Nobody knows their size in advance. */
import type { WorkerReport } from "@cfs/api";
import { formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall, useHealth } from "../api.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { sentence } from "../text.ts";

const columns: readonly Column<WorkerReport>[] = [
  { title: "Server", cell: ({ node }) => String(node) },
  { title: "Directories left", kind: "number", cell: ({ waitingCount }) => formatCount(waitingCount) },
  { title: "Names visited", kind: "number", cell: ({ walkedCount }) => formatCount(walkedCount) },
];

export function DiscardsPanel(): JSX.Element {
  const obstacles = useHealth().data?.verdict.reasons.filter(({ code }) => code === "discard-waits") ?? [];
  return (
    <LoadedPanel title="Discarded directories" answer={useCall("workerList", {}, { everyMs: 5_000 })}>
      {({ workers, silentNodes }) => {
        const busy = workers.filter(({ name, waitingCount }) => name === "discarder" && waitingCount > 0);
        if (busy.length > 0)
          return (
            <>
              <Table label="Progress of discards" columns={columns} rows={busy} />
              {obstacles.map(({ text }) => (
                <p key={text} class="obstacle">
                  {sentence(text)}
                </p>
              ))}
            </>
          );
        if (silentNodes.length > 0) return <p class="unknown">Not known until all servers answer.</p>;
        return <Empty title="No directory is being deleted" command="cfs admin discard --help" />;
      }}
    </LoadedPanel>
  );
}
