/** Data that moves: rebuilds, drains and drives that leave, and the other work of the servers. */
import type { WorkerReport } from "@cfs/api";
import { counted, formatBytes, formatCount, formatDuration, formatItemProgress } from "@cfs/core/format";
import type { JSX } from "preact";
import { MoveRow, movesOf } from "../actions/moves.tsx";
import { RemoveServerAction } from "../actions/servers.tsx";
import { useCall, useStatus } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

export function MovesPanel(): JSX.Element {
  return (
    <LoadedPanel title="Rebuilds and drains" answer={useStatus()}>
      {(status) => {
        const moves = movesOf(status);
        if (moves.length === 0) return <p class="unknown">No data is being rebuilt or moved.</p>;
        return moves.map((move) => (
          <MoveRow key={move.title} move={move}>
            {move.isDrained === true && move.node !== undefined && <RemoveServerAction number={move.node} />}
          </MoveRow>
        ));
      }}
    </LoadedPanel>
  );
}

const isWell = (state: WorkerReport["state"]): boolean => state === "WORKER_BUSY" || state === "WORKER_IDLE";

function workerText({ task, progress, items, lastError, state, isStuck }: WorkerReport): string {
  if (isStuck && lastError === "") return shown(`${task}; it makes no progress`);
  if (items && isWell(state)) return shown(`${task}; ${formatItemProgress(items)}`);
  if (state !== "WORKER_BUSY") return shown(lastError);
  return shown(task) + (progress === null || progress.remainingBytes === 0 ? "" : `: ${formatBytes(progress.remainingBytes)} left`);
}

const workerColumns: readonly Column<WorkerReport>[] = [
  { title: "Worker", cell: ({ name, node }) => `${shown(name)} on server ${node}` },
  {
    title: "State",
    cell: ({ state, isStuck }) => (
      <Badge tone={isWell(state) ? "note" : state === "WORKER_STOPPED" ? "critical" : "warning"}>
        {isStuck ? "stuck" : state.slice("WORKER_".length).toLowerCase()}
      </Badge>
    ),
  },
  { title: "Task or error", kind: "name", cell: workerText },
  { title: "Waiting for", kind: "number", cell: ({ waitedMs }) => (waitedMs < 10_000 ? "" : formatDuration(waitedMs / 1000)) },
  { title: "Records read", kind: "number", cell: ({ readCount }) => formatCount(readCount) },
];

export function WorkersPanel(): JSX.Element {
  return (
    <LoadedPanel title="Background work" answer={useCall("workerList", {}, { everyMs: 5_000 })}>
      {({ workers, omittedCount = 0 }) => {
        if (workers.length + omittedCount === 0) return <p class="unknown">Not known until all servers answer.</p>;
        const active = workers.filter(({ state, items }) => state !== "WORKER_IDLE" || (items && items.phase !== "done"));
        if (active.length === 0) return <p class="unknown">All {counted(workers.length + omittedCount, "worker")} are idle.</p>;
        return <Table label="Workers that are not idle" columns={workerColumns} rows={active} rowsAtFirst={10} />;
      }}
    </LoadedPanel>
  );
}
