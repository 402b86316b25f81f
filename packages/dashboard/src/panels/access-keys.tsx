/** The access keys of S3 gateways, without their secrets. */
import type { AccessKey } from "@cfs/api";
import type { JSX } from "preact";
import { KeyCreateAction, KeyRevokeAction } from "../actions/access-keys.tsx";
import { useCall } from "../api.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const columns: readonly Column<AccessKey>[] = [
  { title: "Access key", kind: "name", cell: ({ accessKey }) => shown(accessKey) },
  { title: "Name", kind: "name", cell: ({ name }) => shown(name) },
  { title: "Tenant", kind: "name", cell: ({ tenant }) => shown(tenant) },
  { title: "User", cell: ({ uid }) => String(uid) },
  { title: "Access", cell: ({ isReadOnly }) => (isReadOnly ? "read" : "write") },
];

export function AccessKeysPanel(): JSX.Element {
  const actions = useActionColumn<AccessKey>(["keyRevoke"], (key) => <KeyRevokeAction {...key} />);
  return (
    <LoadedPanel title="Access keys of the S3 API" aside={<KeyCreateAction />} answer={useCall("keyList", {}, { everyMs: 30_000 })}>
      {({ keys }) =>
        keys.length === 0 ? (
          <Empty title="No S3 client has a key" command="cfs admin key create --help" />
        ) : (
          <Table label="Access keys" columns={[...columns, ...actions]} rows={keys} rowsAtFirst={10} />
        )
      }
    </LoadedPanel>
  );
}
