/** The definitions of the admin calls about directories that show a bucket. */
import { formatBytes } from "@cfs/core";
import type { OriginAddRequest, OriginInfo } from "../generated/messages.ts";
import { reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { hidden, namesPath, withoutPath } from "./hidden-names.ts";
import { publicPart, setting, time, withParts } from "./sentence.ts";

/** A prefix and a problem can have the names of files too. */
function viewedOrigin(origin: OriginInfo): OriginInfo {
  const url = origin.url.replace(/^(s3:\/\/[^/]+).*$/s, "$1");
  return { ...withoutPath(origin), url, endpoint: publicPart(origin.endpoint), skippedKeys: [], problem: hidden(origin.problem) };
}

/** The reply has the URL that the server has accepted, which cannot have credentials. */
function addedText({ path, endpoint, refreshMs, sizeBytes }: OriginAddRequest, { url, hasWriteBack }: OriginInfo): string {
  return withParts(`set the origin of ${path} to ${url}`, [
    hasWriteBack ? "write-back" : "",
    endpoint && `endpoint ${publicPart(endpoint)}`,
    setting("refresh", refreshMs, time),
    setting("size", sizeBytes, formatBytes),
  ]);
}

export const originCalls: CallsAbout<"origin"> = {
  originAdd: { role: "admin", audit: "add origin", event: addedText },
  originStatus: {
    role: "viewer",
    needsOperator: namesPath,
    viewed: ({ origins }) => ({ origins: origins.map(viewedOrigin) }),
    ...reading,
    isInDashboard: true,
  },
  originRefresh: { role: "operator", isJob: true, audit: null },
  originEvict: { role: "operator", isJob: true, audit: "evict origin", event: ({ path }) => `dropped the cached bytes of ${path}` },
  originFlush: { role: "operator", isJob: true, audit: null },
  originConflicts: { role: "operator", ...reading },
  originRemove: {
    role: "admin",
    audit: "remove origin",
    event: ({ path, force }) => `removed the origin of ${path}${force ? ", with all that its bucket lacked" : ""}`,
  },
};
