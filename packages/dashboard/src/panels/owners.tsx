/** Who owns the bytes below a directory, and how old they are. */
import type { AgeSums, FileSums } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCall } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { Indexed, indexPoll, useDirectory } from "../parts/indexed.tsx";
import { Meter } from "../parts/meter.tsx";
import { Empty, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { percent, userName } from "../text.ts";

interface Share {
  readonly name: string;
  readonly sums: FileSums;
}

const moments = [
  [false, "Written"],
  [true, "Used"],
] as const;

function columnsOf(title: string, totalBytes: number): Column<Share>[] {
  return [
    { title, kind: "name", cell: ({ name }) => name },
    { title: "Files", kind: "number", isMinor: true, cell: ({ sums }) => formatCount(sums.files), by: ({ sums }) => sums.files },
    { title: "Size", kind: "number", cell: ({ sums }) => formatBytes(sums.allocatedBytes), by: ({ sums }) => sums.allocatedBytes },
    { title: "Share", kind: "number", cell: ({ sums }) => percent(sums.allocatedBytes, totalBytes) },
    { title: "Bar", kind: "bar", cell: ({ sums }) => <Meter part={sums.allocatedBytes} whole={totalBytes} /> },
  ];
}

export function UsersPanel(): JSX.Element {
  const answer = useCall("indexUsers", { path: useDirectory(), limit: 100 }, indexPoll);
  return (
    <Panel title="Who has filled it" width="half">
      <Indexed answer={answer}>
        {({ users, total }) => {
          if (total.files === 0) return <Empty title="Nobody has a file here" />;
          const rows = users.map(({ uid, name, sums }) => ({ name: userName(uid, name), sums }));
          return <Table label="Users" columns={columnsOf("User", total.allocatedBytes)} rows={rows} rowsAtFirst={8} />;
        }}
      </Indexed>
    </Panel>
  );
}

const span = (days: number): string => (days >= 365 ? counted(Math.round(days / 365), "year") : counted(days, "day"));

/** Ages beyond the oldest file are left out. */
function ageRows(ages: readonly AgeSums[]): Share[] {
  const rows = ages.map(({ fromDays, sums }, index) => {
    const next = ages[index + 1]?.fromDays;
    return {
      name: next === undefined ? `Over ${span(fromDays)}` : fromDays === 0 ? `Up to ${span(next)}` : `${span(fromDays)} to ${span(next)}`,
      sums,
    };
  });
  return rows.slice(0, rows.findLastIndex(({ sums }) => sums.files > 0) + 1);
}

export function AgesPanel(): JSX.Element {
  const [byUse, setByUse] = useState(false);
  return (
    <Panel title="Age of the data" width="half" aside={<Choice label="Since it was" options={moments} value={byUse} onChoose={setByUse} />}>
      <Indexed answer={useCall("indexAges", { path: useDirectory(), byUse }, indexPoll)}>
        {({ ages }) => {
          const [rows, totalBytes] = [ageRows(ages), ages.reduce((sum, { sums }) => sum + sums.allocatedBytes, 0)];
          return rows.length === 0 ? (
            <Empty title="There is no file here" />
          ) : (
            <Table label="Ages" columns={columnsOf("Age", totalBytes)} rows={rows} />
          );
        }}
      </Indexed>
    </Panel>
  );
}
