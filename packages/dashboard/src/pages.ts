/** The pages with their panels. A new panel is a file in panels/, and its name in this list. */
import type { FunctionComponent } from "preact";
import { MountsPanel, WaitsPanel } from "./panels/mounts.tsx";
import { SchedulesPanel, TrashPanel } from "./panels/schedules.tsx";
import { ServersPanel } from "./panels/servers.tsx";
import { SnapshotsPanel } from "./panels/snapshots.tsx";
import { TierPanel } from "./panels/tier.tsx";
import { DrivesTile, MountsTile, ServersTile, SpaceTile } from "./panels/tiles.tsx";
import { MovesPanel, WorkersPanel } from "./panels/work.tsx";
import type { IconName } from "./parts/icon.tsx";

export interface Page {
  /** Below /dashboard/. */
  readonly path: string;
  readonly title: string;
  readonly icon: IconName;
  readonly panels: readonly FunctionComponent[];
}

export const pages: readonly Page[] = [
  {
    path: "",
    title: "Overview",
    icon: "overview",
    panels: [ServersTile, DrivesTile, SpaceTile, MountsTile],
  },
  { path: "servers", title: "Servers", icon: "servers", panels: [MovesPanel, ServersPanel, WorkersPanel] },
  { path: "space", title: "Space", icon: "space", panels: [TierPanel] },
  { path: "mounts", title: "Mounts", icon: "mounts", panels: [MountsPanel, WaitsPanel] },
  { path: "snapshots", title: "Snapshots", icon: "snapshots", panels: [SnapshotsPanel, SchedulesPanel, TrashPanel] },
];
