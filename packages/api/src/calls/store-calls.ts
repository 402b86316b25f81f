/** The definitions of the admin calls that manage volumes and buckets. */
import { counted, formatBytes } from "@cfs/core";
import type { BucketSetRequest, VolumeChangeRequest } from "../generated/messages.ts";
import { reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";

const access = {
  isInDashboard: true,
  // A client of its own makes each change, and outlasts an epoch.
  isPolled: true,
  // The handlers take the tenant from the caller.
  managed: { by: ["tenant-admin"], pathOf: (): null => null },
} as const;

function named({ name, tenant }: { readonly name: string; readonly tenant: string }): string {
  return tenant === "" ? name : `${name} of the tenant ${tenant}`;
}

function volumeText(request: VolumeChangeRequest): string {
  const [volume, size] = [`the volume ${named(request)}`, formatBytes(request.sizeBytes)];
  return {
    create: `created ${volume} with ${size}`,
    resize: `resized ${volume} to ${size}`,
    snapshot: `made the snapshot ${request.snapshot} of ${volume}`,
    clone: `created ${volume} from ${request.source}`,
  }[request.verb];
}

function settingsText({ hasVersioning, isPublic, expireDays, expireVersionsDays }: BucketSetRequest): string {
  const expiry = (days: number): string => (days === 0 ? "never expire" : `expire after ${counted(days, "day")}`);
  const parts = [
    hasVersioning !== undefined && `versioning ${hasVersioning ? "on" : "off"}`,
    isPublic !== undefined && (isPublic ? "public" : "private"),
    expireDays !== undefined && `objects ${expiry(expireDays)}`,
    expireVersionsDays !== undefined && `old versions ${expiry(expireVersionsDays)}`,
  ];
  return parts.filter(Boolean).join(", ") || "no setting";
}

export const storeCalls: Omit<CallsAbout<"volume" | "bucket">, "volumeList"> = {
  volumeChange: { ...access, role: "operator", audit: "change volume", event: volumeText },
  volumeDelete: { ...access, role: "admin", audit: "delete volume", event: (request) => `deleted the volume ${named(request)}` },
  volumeRollback: {
    ...access,
    role: "admin",
    audit: "roll volume back",
    event: (request) => `rolled the volume ${named(request)} back to ${request.snapshot}`,
  },
  // The name of a bucket is that of a directory, so no viewer gets it.
  bucketList: { ...access, role: "operator", ...reading },
  bucketSizes: { ...access, role: "operator", ...reading },
  bucketCreate: {
    ...access,
    role: "operator",
    needsAdmin: ({ hasObjectLock }) => hasObjectLock && "make a bucket with object lock",
    audit: "create bucket",
    event: (request) => `created the bucket ${named(request)} for the user ${request.uid}`,
  },
  bucketSet: {
    ...access,
    role: "admin",
    audit: "set bucket",
    event: (request) => `changed the bucket ${named(request)}: ${settingsText(request)}`,
  },
  bucketDelete: { ...access, role: "admin", audit: "delete bucket", event: (request) => `deleted the bucket ${named(request)}` },
};
