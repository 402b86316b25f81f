/** Which drives are encrypted, with which master keys, and what is left to do. */
import type { DriveEncryption } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Command } from "../parts/command.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const columns: readonly Column<DriveEncryption>[] = [
  { title: "Drive", kind: "name", cell: ({ path, driveId }) => shown(path || driveId.slice(0, 8)) },
  { title: "Server", cell: ({ node }) => String(node) },
  { title: "State", cell: ({ state, plainBytes }) => (state === "converting" ? `${formatBytes(plainBytes)} still plain` : state) },
  { title: "Key id", cell: ({ keyIds }) => keyIds.join(", ") },
];

const isDone = ({ state }: DriveEncryption): boolean => state === "encrypted";

export function EncryptionPanel(): JSX.Element {
  return (
    <LoadedPanel title="Encryption" answer={useCall("encryptionStatus", {}, { everyMs: 10_000 })}>
      {({ drives }) =>
        drives.every(({ keyIds }) => keyIds.length === 0) ? (
          <Empty title="No drive is encrypted" command="cfs admin encryption --help" />
        ) : (
          <>
            <p class="figure">
              <strong>{drives.filter(isDone).length}</strong> of {counted(drives.length, "drive")} encrypted
            </p>
            {drives.some(({ state }) => state === "converting") && <Command text="cfs admin encryption convert" />}
            <Table
              label="Encryption of the drives"
              columns={columns}
              rows={drives.toSorted((one, other) => Number(isDone(one)) - Number(isDone(other)))}
              rowsAtFirst={6}
            />
          </>
        )
      }
    </LoadedPanel>
  );
}
