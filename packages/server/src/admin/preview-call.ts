/**
 * Runs the checks of a change without making it, on the coordinator. It fails as the change would.
 */
import type { Drive, PreviewReply, PreviewRequest } from "@cfs/api";
import { checkMaintenance } from "@cfs/cluster";
import type { ClusterDrives, ClusterNodes, MaintenanceParts, ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { takesData } from "@cfs/drives";
import { checkNewTenant } from "./tenant-calls.ts";
import type { TenantCallsParts } from "./tenant-calls.ts";

type PreviewParts = MaintenanceParts & TenantCallsParts & { readonly drives: ClusterDrives; readonly nodes: ClusterNodes };

/** The result says which drives the change takes out of service. */
async function check(parts: PreviewParts, { change, servers, name, path }: PreviewRequest): Promise<(drive: Drive) => boolean> {
  if (change === "create-tenant") {
    await checkNewTenant(parts, name, path);
    return () => false;
  }
  if (change === "remove-drive") {
    const { member } = await parts.drives.checkRemoval(name, false);
    return ({ driveId }) => driveId === member.driveId;
  }
  if (servers.length === 0) throw new CfsError("INVALID", "name at least one server", { details: { next: "see: cfs admin node list" } });
  for (const number of servers) parts.book.node(number);
  if (change === "maintenance") await checkMaintenance(parts, servers, { durationSec: 1, force: false });
  else if (change === "drain") await parts.nodes.checkDrain(servers);
  else if (change === "shrink") await parts.nodes.checkShrink(servers);
  else await parts.nodes.checkRemoval(servers, false);
  return ({ node }) => servers.includes(node);
}

async function preview(parts: PreviewParts, request: PreviewRequest): Promise<PreviewReply> {
  const goes = await check(parts, { ...request, servers: [...new Set(request.servers)] });
  const { members } = parts.drives;
  const staying = members.filter((drive) => !goes(drive) && takesData(drive));
  return {
    moveBytes: request.change === "maintenance" ? 0 : members.filter(goes).reduce((sum, drive) => sum + drive.fragmentBytes, 0),
    driveCount: staying.length,
    freeBytes: staying.reduce((sum, drive) => sum + Math.max(0, drive.capacityBytes - drive.usedBytes - drive.reservedBytes), 0),
  };
}

export function previewCall(parts: PreviewParts): Pick<ServingCalls, "preview"> {
  return { preview: (request) => preview(parts, request) };
}
