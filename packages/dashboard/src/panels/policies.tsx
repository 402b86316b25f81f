/** The settings of all directories, as `cfs policy list` has them. */
import type { PolicyDirectory } from "@cfs/api";
import type { JSX } from "preact";
import { DirectorySettingsAction } from "../actions/settings.tsx";
import { useActionColumn } from "../parts/action.tsx";
import { Command } from "../parts/command.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const columns: readonly Column<PolicyDirectory>[] = [
  {
    title: "Directory",
    order: "path",
    kind: "name",
    cell: ({ path, isDeleted }) => shown(isDeleted ? `${path} (deleted)` : path),
  },
  {
    title: "Settings",
    cell: ({ settings }) =>
      settings.map(({ name, value }) => (
        <div key={name}>
          <span class="soft">{name}</span> {value}
        </div>
      )),
  },
];

export function PoliciesPanel(): JSX.Element {
  const actions = useActionColumn<PolicyDirectory>(
    ["policySet"],
    ({ path, isDeleted }) => !isDeleted && <DirectorySettingsAction path={path} />,
  );
  const { answer, paging } = useServedPage("policyList", { limit: 500 }, { everyMs: 30_000 });
  const empty = <Empty title="No directory has a setting" command="cfs policy set --help" />;
  return (
    <LoadedPanel title="Settings of directories" aside={<DirectorySettingsAction />} answer={answer}>
      {(pages) => {
        const rows = pages.flatMap(({ directories }) => directories);
        return (
          <>
            <Table label="Settings" columns={[...columns, ...actions]} rows={rows} paging={paging} empty={empty} />
            {rows.length > 0 && <Command text="cfs policy list" />}
          </>
        );
      }}
    </LoadedPanel>
  );
}
