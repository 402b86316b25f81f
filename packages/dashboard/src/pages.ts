/** The pages with their panels. A new panel is a file in panels/, and its name in this list. */
import type { FunctionComponent } from "preact";
import { NewMachinesPanel } from "./actions/machines.tsx";
import { AccessKeysPanel } from "./panels/access-keys.tsx";
import { BucketsPanel } from "./panels/buckets.tsx";
import { ClassesPanel } from "./panels/classes.tsx";
import { ClientCachesPanel } from "./panels/client-caches.tsx";
import { DiscardsPanel } from "./panels/discards.tsx";
import { EncryptionPanel } from "./panels/encryption.tsx";
import { EventsPanel, RecentEventsPanel } from "./panels/events.tsx";
import { GatewaysPanel } from "./panels/gateways.tsx";
import { HostsPanel } from "./panels/hosts.tsx";
import { FileSettingsPanel } from "./panels/file-settings.tsx";
import { FileVersionsPanel } from "./panels/file-versions.tsx";
import { FilePathPanel, FilesPanel } from "./panels/files.tsx";
import { IssuersPanel } from "./panels/issuers.tsx";
import { CachesPanel, RetentionPanel } from "./panels/keep.tsx";
import { LoadPanel } from "./panels/load.tsx";
import { LoginsPanel } from "./panels/logins.tsx";
import { MountsPanel, WaitsPanel } from "./panels/mounts.tsx";
import { NoticedDrivePanel, NoticesPanel } from "./panels/notices.tsx";
import { OriginsPanel } from "./panels/origins.tsx";
import { AgesPanel, UsersPanel } from "./panels/owners.tsx";
import { PoliciesPanel } from "./panels/policies.tsx";
import { QuotasPanel } from "./panels/quotas.tsx";
import { ReducePanel } from "./panels/reduce.tsx";
import { RatesPanel } from "./panels/rates.tsx";
import { RestoresPanel } from "./panels/restores.tsx";
import { S3ClientPanel } from "./panels/s3-client.tsx";
import { SchedulesPanel, TrashPanel } from "./panels/schedules.tsx";
import { ScrubPanel } from "./panels/scrub.tsx";
import { ServersPanel } from "./panels/servers.tsx";
import { SiteConflictsPanel, SitesPanel } from "./panels/sites.tsx";
import { SnapshotsPanel } from "./panels/snapshots.tsx";
import { SpacePartsPanel, TrendPanel } from "./panels/space.tsx";
import { SqlPanel } from "./panels/sql.tsx";
import { TenantsPanel } from "./panels/tenants.tsx";
import { TierPanel } from "./panels/tier.tsx";
import { DrivesTile, MountsTile, ServersTile, SpaceTile } from "./panels/tiles.tsx";
import { LatencyPanel, OperationsPanel, ThroughputPanel, TrafficRange } from "./panels/traffic.tsx";
import { TransfersPanel } from "./panels/transfers.tsx";
import { AllDeletedPanel, DeletedHerePanel } from "./panels/trash.tsx";
import { PathPanel, TreeMapPanel } from "./panels/tree-map.tsx";
import { VerdictPanel } from "./panels/verdict.tsx";
import { VolumesPanel } from "./panels/volumes.tsx";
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
    panels: [
      VerdictPanel,
      ServersTile,
      DrivesTile,
      SpaceTile,
      MountsTile,
      TrafficRange,
      ThroughputPanel,
      OperationsPanel,
      LatencyPanel,
      RecentEventsPanel,
    ],
  },
  {
    path: "servers",
    title: "Servers",
    icon: "servers",
    panels: [NoticedDrivePanel, NewMachinesPanel, MovesPanel, ServersPanel, ScrubPanel, WorkersPanel, EncryptionPanel],
  },
  { path: "hosts", title: "Hosts", icon: "hosts", panels: [HostsPanel] },
  {
    path: "space",
    title: "Space",
    icon: "space",
    panels: [TrendPanel, SpacePartsPanel, ClassesPanel, ReducePanel, QuotasPanel, TierPanel, OriginsPanel, CachesPanel, DiscardsPanel],
  },
  {
    path: "files",
    title: "Files",
    icon: "files",
    panels: [FilePathPanel, TransfersPanel, RestoresPanel, DeletedHerePanel, FilesPanel, FileVersionsPanel, FileSettingsPanel],
  },
  { path: "buckets", title: "Buckets", icon: "buckets", panels: [BucketsPanel, S3ClientPanel] },
  { path: "volumes", title: "Volumes", icon: "volumes", panels: [VolumesPanel] },
  { path: "usage", title: "Usage", icon: "usage", panels: [PathPanel, TreeMapPanel, UsersPanel, AgesPanel, SqlPanel] },
  {
    path: "mounts",
    title: "Mounts",
    icon: "mounts",
    panels: [NewMachinesPanel, LoadPanel, MountsPanel, WaitsPanel, ClientCachesPanel],
  },
  { path: "gateways", title: "Gateways", icon: "gateways", panels: [GatewaysPanel] },
  {
    path: "snapshots",
    title: "Snapshots",
    icon: "snapshots",
    panels: [RestoresPanel, SnapshotsPanel, SchedulesPanel, TrashPanel, AllDeletedPanel, RetentionPanel],
  },
  { path: "policies", title: "Policies", icon: "policies", panels: [PoliciesPanel] },
  {
    path: "access",
    title: "Access",
    icon: "access",
    panels: [NewMachinesPanel, TenantsPanel, RatesPanel, AccessKeysPanel, LoginsPanel, IssuersPanel],
  },
  { path: "sites", title: "Sites", icon: "sites", panels: [SitesPanel, SiteConflictsPanel] },
  { path: "events", title: "Events", icon: "events", panels: [EventsPanel] },
  { path: "notices", title: "Notices", icon: "notices", panels: [NoticesPanel] },
];
