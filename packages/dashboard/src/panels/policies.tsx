/** The settings of all directories, as `cfs policy list` has them. */
import type { PolicyDirectory, PolicySetting } from "@cfs/api";
import type { JSX } from "preact";
import { DirectorySettingsAction } from "../actions/settings.tsx";
import { useCall } from "../api.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Command } from "../parts/command.tsx";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const limit = 500;

const columns: readonly Column<PolicyDirectory & PolicySetting>[] = [
  {
    title: "Directory",
    kind: "name",
    cell: ({ path, isDeleted }) => shown(isDeleted ? `${path} (deleted)` : path),
    by: ({ path }) => path,
  },
  { title: "Setting", cell: ({ name }) => name, by: ({ name }) => name },
  { title: "Value", cell: ({ value }) => value },
];

export function PoliciesPanel(): JSX.Element {
  const actions = useActionColumn<PolicyDirectory>(
    ["policySet"],
    ({ path, isDeleted }) => !isDeleted && <DirectorySettingsAction path={path} />,
  );
  return (
    <Panel title="Settings of directories" aside={<DirectorySettingsAction />}>
      <Loaded answer={useCall("policyList", { limit }, { everyMs: 30_000 })}>
        {(pages) => {
          const all = pages.flatMap(({ directories }) => directories);
          return all.length === 0 ? (
            <Empty title="No directory has a setting" command="cfs policy set --help" />
          ) : (
            <>
              <Table
                label="Settings"
                columns={[...columns, ...actions]}
                rows={all.flatMap((one) => one.settings.map((own) => ({ ...one, ...own })))}
              />
              {all.length === limit && <small>This page shows {limit} directories at most. The command lists all.</small>}
              <Command text="cfs policy list" />
            </>
          );
        }}
      </Loaded>
    </Panel>
  );
}
