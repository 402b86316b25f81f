/** The definitions of the admin calls about the S3 tier. */
import type { TierOptions, TierSetRequest } from "../generated/messages.ts";
import { quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { publicPart, rate, setting, time, withParts } from "./sentence.ts";
import type { Part } from "./sentence.ts";
import { viewedTier } from "./hidden-names.ts";

function tierParts(options: TierOptions | null | undefined): Part[] {
  return [
    options?.mode !== undefined && `mode ${options.mode}`,
    setting("age", options?.ageMs, time, "0 s"),
    setting("interval", options?.intervalMs, time, "0 s"),
    setting("retention", options?.retentionMs, time, "0 s"),
    setting("upload limit", options?.uploadBytesPerSecond, rate),
    setting("download limit", options?.downloadBytesPerSecond, rate),
    setting("drills", options?.drillEveryMs, (ms) => `every ${time(ms)}`, "never"),
    setting("snapshot age", options?.snapshotAgeMs, time, "never"),
  ];
}

function tierText({ url, endpoint, isNewKey, isPaused, isTakeBack, isKeySaved, options }: TierSetRequest): string {
  const deeds = [
    isTakeBack === true && "taken the bucket back",
    isNewKey === true && "replaced the key of the S3 tier",
    isKeySaved === true && url === undefined && isNewKey !== true && "confirmed that the key of the S3 tier is saved",
    isPaused !== undefined && `${isPaused ? "paused" : "resumed"} the S3 tier`,
  ].filter((deed) => deed !== false);
  const place = [url && `bucket ${publicPart(url)}`, endpoint && `endpoint ${publicPart(endpoint)}`];
  return withParts(deeds.join(" and ") || "set the S3 tier", [...place, ...tierParts(options)]);
}

export const tierCalls: CallsAbout<"tier" | "warmup" | "drill"> = {
  tierStatus: {
    role: "enrolled",
    viewed: ({ tier }) => ({ tier: tier && viewedTier(tier) }),
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  tierSet: { role: "admin", audit: "set tier", event: tierText },
  tierFlush: { role: "operator", isJob: true, audit: null },
  tierRemove: {
    role: "admin",
    isJob: true,
    audit: "remove tier",
    event: (_, reply) =>
      reply?.findings.length ? "tried to remove the S3 tier, but some data could not be fetched" : "removed the S3 tier",
  },
  warmup: { role: "operator", isJob: true, audit: null },
  drill: { role: "operator", isJob: true, audit: null },
};
