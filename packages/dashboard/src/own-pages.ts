/** The pages and panels that a role can use. test/trust/roles.test.ts finds a missing entry. */
import type { MeReply } from "@cfs/server";
import type { FunctionComponent } from "preact";
import type { CallName } from "./me.ts";
import { pages } from "./pages.ts";
import type { Page } from "./pages.ts";
import { AccessKeysPanel } from "./panels/access-keys.tsx";
import { BucketsPanel } from "./panels/buckets.tsx";
import { FileSettingsPanel } from "./panels/file-settings.tsx";
import { FileVersionsPanel } from "./panels/file-versions.tsx";
import { FilePathPanel, FilesPanel } from "./panels/files.tsx";
import { IssuersPanel } from "./panels/issuers.tsx";
import { NoticesPanel } from "./panels/notices.tsx";
import { OwnTenantPanel } from "./panels/own-tenant.tsx";
import { PoliciesPanel } from "./panels/policies.tsx";
import { QuotasPanel } from "./panels/quotas.tsx";
import { RestoresPanel } from "./panels/restores.tsx";
import { S3ClientPanel } from "./panels/s3-client.tsx";
import { SchedulesPanel, TrashPanel } from "./panels/schedules.tsx";
import { SiteConflictsPanel } from "./panels/sites.tsx";
import { SnapshotsPanel } from "./panels/snapshots.tsx";
import { SqlPanel } from "./panels/sql.tsx";
import { TransfersPanel } from "./panels/transfers.tsx";
import { AllDeletedPanel, DeletedHerePanel } from "./panels/trash.tsx";
import { PathPanel, TreeMapPanel } from "./panels/tree-map.tsx";
import { VolumesPanel } from "./panels/volumes.tsx";

/** A panel that is not listed is for all who see the status of the cluster. */
const callByPanel = new Map<FunctionComponent, CallName>([
  [AccessKeysPanel, "keyList"],
  [AllDeletedPanel, "browseTrash"],
  [BucketsPanel, "bucketList"],
  [DeletedHerePanel, "browseTrash"],
  [FilePathPanel, "browseDirectory"],
  [FileSettingsPanel, "browseDirectory"],
  [FilesPanel, "browseDirectory"],
  [FileVersionsPanel, "browseVersions"],
  [IssuersPanel, "issuerList"],
  [NoticesPanel, "noticeList"],
  [PathPanel, "indexUsage"],
  [PoliciesPanel, "policyList"],
  [RestoresPanel, "restoreList"],
  [S3ClientPanel, "bucketList"],
  [SchedulesPanel, "scheduleList"],
  [SiteConflictsPanel, "siteConflictList"],
  [SnapshotsPanel, "snapshotList"],
  [SqlPanel, "indexQuery"],
  [TransfersPanel, "transferPlan"],
  [TrashPanel, "trashShow"],
  [TreeMapPanel, "indexUsage"],
  [VolumesPanel, "volumeList"],
]);

const tenantOverview: readonly FunctionComponent[] = [OwnTenantPanel, QuotasPanel, AccessKeysPanel];

export function ownPages({ role, calls }: MeReply): readonly Page[] {
  if (role === "admin") return pages;
  const panelsOf = ({ path, panels }: Page): Page["panels"] => {
    const usable = panels.filter((panel) => calls.includes(callByPanel.get(panel) ?? "status"));
    if (role !== "tenant-admin") return usable;
    return path === "" ? tenantOverview : usable.filter((panel) => !tenantOverview.includes(panel));
  };
  return pages.map((page) => ({ ...page, panels: panelsOf(page) })).filter(({ panels }) => panels.length > 0);
}
