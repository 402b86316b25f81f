/** The access keys of S3 gateways, without their secrets. */
import type { AccessKey } from "@cfs/api";
import type { JSX } from "preact";
import { KeyCreateAction, KeyRevokeAction } from "../actions/access-keys.tsx";
import { useActionColumn } from "../parts/action.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const columns: readonly Column<AccessKey>[] = [
  { title: "Access key", kind: "name", cell: ({ accessKey }) => shown(accessKey) },
  { title: "Name", order: "name", kind: "name", cell: ({ name }) => shown(name) },
  { title: "Tenant", order: "tenant", kind: "name", cell: ({ tenant }) => shown(tenant) },
  { title: "User", order: "user", cell: ({ uid }) => String(uid) },
  { title: "Access", cell: ({ isReadOnly }) => (isReadOnly ? "read" : "write") },
];

export function AccessKeysPanel(): JSX.Element {
  const actions = useActionColumn<AccessKey>(["keyRevoke"], (key) => <KeyRevokeAction {...key} />);
  const { answer, paging } = useServedPage("keyList", {}, { everyMs: 30_000, limit: 10 });
  const empty = <Empty title="No S3 client has a key" command="cfs admin key create --help" />;
  return (
    <LoadedPanel title="Access keys of the S3 API" aside={<KeyCreateAction />} answer={answer}>
      {({ keys }) => <Table label="Access keys" columns={[...columns, ...actions]} rows={keys} paging={paging} empty={empty} />}
    </LoadedPanel>
  );
}
