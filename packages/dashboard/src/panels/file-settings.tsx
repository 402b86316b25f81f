/** The settings that hold at the path of the page Files, as `cfs policy show` has them. */
import type { PolicySource } from "@cfs/api";
import type { JSX } from "preact";
import { DirectorySettingsAction } from "../actions/settings.tsx";
import { useCall } from "../api.ts";
import { useListing, usePlace } from "../parts/file-place.tsx";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const columns: readonly Column<PolicySource>[] = [
  { title: "Setting", cell: ({ name }) => name },
  { title: "Value", kind: "name", cell: ({ value, excluded }) => (excluded === "" ? value : `${value} (no effect: ${shown(excluded)})`) },
  { title: "Set on", kind: "name", cell: ({ from }) => shown(from) },
];

function Settings({ path }: { readonly path: string }): JSX.Element {
  return (
    <Panel title="What holds here" width="half" aside={<DirectorySettingsAction path={path} />}>
      <Loaded answer={useCall("policyShow", { path }, { everyMs: 60_000 })}>
        {({ settings }) =>
          settings.length === 0 ? (
            <Empty title="No setting holds here">A directory can have a trash, snapshots, a quota and more.</Empty>
          ) : (
            <Table label="Settings that hold here" columns={columns} rows={settings} />
          )
        }
      </Loaded>
    </Panel>
  );
}

export function FileSettingsPanel(): JSX.Element | null {
  const { snapshot } = usePlace();
  const { path = "", facts = null } = useListing().data ?? {};
  if (snapshot !== "" || facts === null) return null;
  return <Settings path={facts.kind === "directory" ? path : path.slice(0, path.lastIndexOf("/")) || "/"} />;
}
