/** The directories that this cluster replicates with other sites, and their conflicts. */
import type { SiteConflictInfo, SiteInfo } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { ResolveAction } from "../actions/conflicts.tsx";
import { useCall } from "../api.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import type { Tone } from "../parts/badge.tsx";
import { Command } from "../parts/command.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, moment, sentence, shown } from "../text.ts";

const tones: Readonly<Record<SiteInfo["state"], Tone>> = {
  invited: "plain",
  starting: "plain",
  syncing: "note",
  synced: "ok",
  paused: "note",
  disconnected: "warning",
  stuck: "warning",
  left: "warning",
};
const directions = { both: "both ways", source: "from here", copy: "to here" } as const;

const siteColumns: readonly Column<SiteInfo>[] = [
  { title: "Directory", kind: "name", cell: ({ path }) => shown(path) },
  { title: "State", cell: ({ state }) => <Badge tone={tones[state]}>{state}</Badge> },
  { title: "Other site", kind: "name", cell: ({ peerClusterId, peerPath }) => shown(`${peerClusterId.slice(0, 8)} ${peerPath}`) },
  { title: "Direction", cell: ({ role }) => directions[role] },
  { title: "Lag", cell: ({ lagSeconds, lagBytes }) => `${duration(1000 * lagSeconds)}, ${formatBytes(lagBytes)}` },
  {
    title: "Traffic",
    cell: (site) => `${formatBytes(site.currentBytesPerSec)}/s${site.bytesPerSec > 0 ? ` of ${formatBytes(site.bytesPerSec)}/s` : ""}`,
  },
  { title: "Round trip", cell: ({ roundTripMs }) => `${roundTripMs} ms` },
  { title: "Last complete round", kind: "name", cell: ({ snapshot }) => shown(snapshot) },
];

const conflictColumns: readonly Column<SiteConflictInfo>[] = [
  { title: "Path", kind: "name", cell: ({ path }) => shown(path) },
  { title: "Id", cell: ({ id }) => shown(id) },
  { title: "Time", cell: ({ timeMs }) => moment(timeMs) },
  { title: "Kind", cell: ({ kind }) => shown(kind) },
  { title: "Winner", cell: ({ winner }) => winner },
  { title: "The other version", kind: "name", cell: ({ keptPath }) => shown(keptPath) },
];

export function SitesPanel(): JSX.Element {
  return (
    <LoadedPanel title="Shared directories" answer={useCall("siteStatus", { path: "" }, { everyMs: 2_000 })}>
      {({ sites }) =>
        sites.length === 0 ? (
          <Empty title="No directory is shared with another site">
            Two clusters can replicate a directory, and both take writes.
            <Command text="cfs admin site --help" />
          </Empty>
        ) : (
          <>
            <Table label="Shared directories" columns={siteColumns} rows={sites} rowsAtFirst={16} />
            {sites.flatMap(({ warnings }) => warnings.map((warning) => <p class="stale">{sentence(warning)}</p>))}
          </>
        )
      }
    </LoadedPanel>
  );
}

export function SiteConflictsPanel(): JSX.Element {
  const actions = useActionColumn<SiteConflictInfo>(["siteResolve"], (conflict) => <ResolveAction conflict={conflict} />);
  const answer = useCall("siteConflictList", { path: "" }, { everyMs: 10_000 });
  const count = answer.data?.count ?? 0;
  return (
    <LoadedPanel title="Conflicts" aside={count > 0 && <Badge tone="warning">{counted(count, "conflict")}</Badge>} answer={answer}>
      {({ conflicts }) =>
        conflicts.length === 0 ? (
          <Empty title="There are no conflicts" />
        ) : (
          <>
            <Table label="Conflicts between the sites" columns={[...conflictColumns, ...actions]} rows={conflicts} rowsAtFirst={20} />
            <p>“mine” is the version of this site, and “theirs” that of the other site.</p>
          </>
        )
      }
    </LoadedPanel>
  );
}
