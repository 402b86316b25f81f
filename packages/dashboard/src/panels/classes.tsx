/** The classes of drives, the codes of the data, and what still has to move. */
import type { ClassSpace, StorageReport, StoredCode } from "@cfs/api";
import { formatBytes, formatCount, paceText } from "@cfs/core/format";
import type { JSX } from "preact";
import { Badge } from "../parts/badge.tsx";
import { Meter, toneOfFullness } from "../parts/meter.tsx";
import { LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { percent, shown } from "../text.ts";
import { useSpace } from "./space.tsx";

const classColumns: readonly Column<ClassSpace>[] = [
  {
    title: "Class",
    cell: ({ name, isSpilling }) => (
      <>
        {shown(name || "none")} {isSpilling && <Badge tone="warning">spills</Badge>}
      </>
    ),
  },
  { title: "Drives", kind: "number", cell: ({ driveCount }) => formatCount(driveCount) },
  { title: "Size", kind: "number", cell: ({ totalBytes }) => formatBytes(totalBytes) },
  { title: "Fragments", kind: "number", isMinor: true, cell: ({ fragmentBytes }) => formatBytes(fragmentBytes) },
  { title: "Free", kind: "number", cell: ({ freeBytes }) => formatBytes(freeBytes) },
  {
    title: "Not free",
    kind: "name",
    isMinor: true,
    cell: ({ totalBytes: all, freeBytes }) => <Meter part={all - freeBytes} whole={all} tone={toneOfFullness(all - freeBytes, all)} />,
  },
];

function codeColumns({ classes }: StorageReport): Column<StoredCode>[] {
  return [
    { title: "Code", cell: ({ code }) => shown(code) },
    { title: "Class", cell: ({ driveClass }) => shown(driveClass || (classes.length > 1 ? "mixed" : "none")) },
    { title: "Stored", kind: "number", cell: ({ storedBytes }) => formatBytes(storedBytes) },
    { title: "Raw", kind: "number", cell: ({ rawBytes }) => formatBytes(rawBytes) },
    { title: "Cost", kind: "number", isMinor: true, cell: ({ rawBytes, storedBytes }) => (rawBytes / storedBytes).toFixed(2) },
    { title: "Its fragments survive", kind: "name", isMinor: true, cell: ({ survives }) => shown(survives.text) },
  ];
}

function Storage({ report }: { readonly report: StorageReport }): JSX.Element {
  const { classes, codes, toMove, progress, newCode, restingCode, mayFail, isPartial } = report;
  return (
    <>
      <p>
        By default, new data is stored {shown(newCode)}, and at rest {shown(restingCode)}. What may fail now: {shown(mayFail.text)}.
      </p>
      <Table label="Classes of drives" columns={classColumns} rows={classes} />
      {codes.length > 0 && <Table label="Codes of the data" columns={codeColumns(report)} rows={codes} />}
      {isPartial && <p class="unknown">The codes lack the data of servers that are down, or run an older release.</p>}
      {progress !== null && (
        <div class="move">
          <div class="head">
            <strong>Data moves to its code and class</strong>
            <span>{percent(progress.doneBytes, progress.totalBytes)}</span>
          </div>
          <Meter part={progress.doneBytes} whole={progress.totalBytes} />
          <small>{paceText(progress)}</small>
        </div>
      )}
      <p class="soft">
        {toMove.dueBytes > 0 ? `${formatBytes(toMove.dueBytes)} have` : "Nothing has"} to move now.
        {toMove.waitingBytes > 0 && ` ${formatBytes(toMove.waitingBytes)} move when they have rested.`}
        {toMove.blockedBytes > 0 && ` ${formatBytes(toMove.blockedBytes)} wait for drives that are full or missing.`}
      </p>
    </>
  );
}

export function ClassesPanel(): JSX.Element {
  return (
    <LoadedPanel title="Codes and classes" answer={useSpace()}>
      {({ storage }) => (storage === null ? <p class="unknown">The coordinator runs an older release.</p> : <Storage report={storage} />)}
    </LoadedPanel>
  );
}
