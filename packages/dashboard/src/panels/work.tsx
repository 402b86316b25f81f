/** Data that moves: rebuilds, drains and drives that leave, and the other work of the servers. */
import type { StatusReply, WorkerReport } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { detailsOf, useCall, useStatus } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { Meter } from "../parts/meter.tsx";
import { Loaded, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, percent, shown } from "../text.ts";

interface Move {
  readonly title: string;
  readonly text: string;
  readonly share?: readonly [done: number, all: number];
}

function movesOf(status: StatusReply): Move[] {
  const { healing = null, drains = [], repair } = detailsOf(status);
  const moves: Move[] = [];
  if (healing !== null) {
    const { doneBytes, totalBytes, bytesPerSecond, remainingMs } = healing;
    const pace = remainingMs === null ? "" : `, ${formatBytes(bytesPerSecond)}/s, about ${duration(remainingMs)} left`;
    const text = `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}${pace}`;
    moves.push({ title: "Data is rebuilt or moved", text, share: [doneBytes, totalBytes] });
  }
  for (const { node, remainingBytes, hasVotes, isSafe } of drains) {
    const left = `${formatBytes(remainingBytes)} left${hasVotes ? ", and it still votes" : ""}`;
    moves.push({ title: `Server ${node} drains`, text: isSafe ? `Done. Next: cfs admin node remove ${node}` : left });
  }
  for (const { driveId, node, kind, remainingFragments: left, totalFragments: all } of repair?.moves ?? []) {
    const title = `Drive ${driveId.slice(0, 8)} of server ${node} is ${kind === "remove" ? "removed" : "replaced"}`;
    moves.push({ title, text: `${formatCount(left)} of ${counted(all, "fragment")} left`, share: [all - left, all] });
  }
  return moves;
}

export function MovesPanel(): JSX.Element {
  return (
    <Panel title="Rebuilds and drains">
      <Loaded answer={useStatus()}>
        {(status) => {
          const moves = movesOf(status);
          if (moves.length === 0) return <p class="unknown">No data is being rebuilt or moved.</p>;
          return moves.map(({ title, text, share }) => (
            <div key={title} class="move">
              <div class="head">
                <strong>{title}</strong>
                {share !== undefined && <span>{percent(...share)}</span>}
              </div>
              {share !== undefined && <Meter part={share[0]} whole={share[1]} />}
              <small>{text}</small>
            </div>
          ));
        }}
      </Loaded>
    </Panel>
  );
}

function workerText({ task, progress, lastError, state }: WorkerReport): string {
  if (state !== "WORKER_BUSY") return shown(lastError);
  return shown(task) + (progress === null || progress.remainingBytes === 0 ? "" : `: ${formatBytes(progress.remainingBytes)} left`);
}

const workerColumns: readonly Column<WorkerReport>[] = [
  { title: "Worker", cell: ({ name, node }) => `${shown(name)} on server ${node}` },
  {
    title: "State",
    cell: ({ state }) => (
      <Badge tone={state === "WORKER_BUSY" ? "note" : state === "WORKER_STOPPED" ? "critical" : "warning"}>
        {state.slice("WORKER_".length).toLowerCase()}
      </Badge>
    ),
  },
  { title: "Task or error", kind: "name", cell: workerText },
];

export function WorkersPanel(): JSX.Element {
  return (
    <Panel title="Background work">
      <Loaded answer={useCall("workerList", {}, { everyMs: 5_000 })}>
        {({ workers, omittedCount = 0 }) => {
          if (workers.length + omittedCount === 0) return <p class="unknown">Not known until the servers answer.</p>;
          const active = workers.filter(({ state }) => state !== "WORKER_IDLE");
          if (active.length === 0) return <p class="unknown">All {counted(workers.length + omittedCount, "worker")} are idle.</p>;
          return <Table label="Workers that are not idle" columns={workerColumns} rows={active} rowsAtFirst={10} />;
        }}
      </Loaded>
    </Panel>
  );
}
