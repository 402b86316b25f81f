/** What keeps old data by itself: schedules of snapshots, and the trash. */
import type { ScheduleInfo } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { ScheduleActions, ScheduleAddAction } from "../actions/schedules.tsx";
import { useCall } from "../api.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, moment, sentence, shown } from "../text.ts";

const columns: readonly Column<ScheduleInfo>[] = [
  { title: "Directory", kind: "name", cell: ({ path }) => shown(path) },
  { title: "Every", cell: ({ everyMs }) => duration(everyMs) },
  {
    title: "Newest",
    kind: "name",
    cell: ({ lastMs, failure }) =>
      failure !== "" ? <span class="stale">{sentence(failure)}</span> : lastMs === 0 ? "none" : moment(lastMs),
  },
];

export function SchedulesPanel(): JSX.Element {
  const actions = useActionColumn<ScheduleInfo>(["scheduleSet"], (schedule) => <ScheduleActions schedule={schedule} />);
  return (
    <LoadedPanel title="Schedules" aside={<ScheduleAddAction />} width="half" answer={useCall("scheduleList", {}, { everyMs: 30_000 })}>
      {({ schedules }) =>
        schedules.length === 0 ? (
          <Empty title="No snapshots are scheduled" command="cfs admin snapshot schedule --help" />
        ) : (
          <Table label="Directories with a schedule" columns={[...columns, ...actions]} rows={schedules} rowsAtFirst={10} />
        )
      }
    </LoadedPanel>
  );
}

export function TrashPanel(): JSX.Element {
  return (
    <LoadedPanel title="Trash" width="half" answer={useCall("trashShow", {}, { everyMs: 30_000 })}>
      {({ directories, entryCount, heldBytes, lacksSums = false }) =>
        directories.length === 0 && entryCount === 0 ? (
          <Empty title="No directory keeps its deleted files" command="cfs admin trash set --help" />
        ) : (
          <>
            {!lacksSums && (
              <p class="figure">
                at most <strong>{formatBytes(heldBytes)}</strong> in {counted(entryCount, "deleted name")}
              </p>
            )}
            <small>{counted(directories.length, "directory has", "directories have")} a trash.</small>
          </>
        )
      }
    </LoadedPanel>
  );
}
