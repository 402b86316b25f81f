/** Who causes load at this moment, by mount, user, directory or file. */
import type { Load, PathLoad, TopReply } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCall } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { mountName, rate, shown, userName } from "../text.ts";

interface Row extends Load {
  readonly name: string;
}

const pathRow = ({ path, inode, load }: PathLoad): Row => ({ name: shown(path) || `inode ${inode}`, ...load });
const rowsByView = {
  Mount: ({ mounts }: TopReply) => mounts.map((mount) => ({ name: mountName(mount), ...mount.load })),
  User: ({ users }: TopReply) => users.map(({ uid, load }) => ({ name: userName(uid), ...load })),
  Directory: ({ directories }: TopReply) => directories.map(pathRow),
  File: ({ files }: TopReply) => files.map(pathRow),
};
type View = keyof typeof rowsByView;
const views = (Object.keys(rowsByView) as View[]).map((view) => [view, view] as const);

const figureColumns: readonly Column<Row>[] = [
  { title: "Ops/s", kind: "number", cell: ({ operations }) => rate(operations), by: ({ operations }) => operations },
  { title: "Read/s", kind: "number", cell: ({ readBytes }) => formatBytes(readBytes), by: ({ readBytes }) => readBytes },
  { title: "Written/s", kind: "number", cell: ({ writtenBytes }) => formatBytes(writtenBytes), by: ({ writtenBytes }) => writtenBytes },
];

export function LoadPanel(): JSX.Element {
  const [view, setView] = useState<View>("Mount");
  const answer = useCall("top", {}, { everyMs: (reply) => (reply?.windowMs === 0 ? 800 : 2_000) });
  return (
    <LoadedPanel title="Who causes load" aside={<Choice label="Load by" options={views} value={view} onChoose={setView} />} answer={answer}>
      {(reply) => {
        if (reply.windowMs === 0) return <Empty title="Measuring">The mounts count their load for two seconds.</Empty>;
        const rows = rowsByView[view](reply).filter((row) => row.operations + row.readBytes + row.writtenBytes > 0);
        if (rows.length === 0) return <Empty title="It is quiet">Load shows here within seconds.</Empty>;
        return (
          <Table
            label="Load"
            columns={[
              { title: view === "Mount" && reply.gatewayCount ? "Mount or gateway" : view, kind: "name", cell: ({ name }) => name },
              ...figureColumns,
            ]}
            rows={rows}
          />
        );
      }}
    </LoadedPanel>
  );
}
