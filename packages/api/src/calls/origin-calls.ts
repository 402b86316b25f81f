/** The definitions of the admin calls about directories that show a bucket. */
import type { OriginInfo } from "../generated/messages.ts";
import { reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { publicPart } from "./sentence.ts";

/** A prefix and a problem can have the names of files too. */
function viewedOrigin(origin: OriginInfo): OriginInfo {
  const url = origin.url.replace(/^(s3:\/\/[^/]+).*$/s, "$1");
  return { ...origin, path: "", url, endpoint: publicPart(origin.endpoint), skippedKeys: [], problem: origin.problem && "(hidden)" };
}

export const originCalls: CallsAbout<"origin"> = {
  originAdd: { role: "admin", audit: "add origin", event: ({ path, url }) => `set the origin of ${path} to ${publicPart(url)}` },
  originStatus: {
    role: "viewer",
    needsOperator: ({ path }) => path !== "" && "a path",
    viewed: ({ origins }) => ({ origins: origins.map(viewedOrigin) }),
    ...reading,
    isInDashboard: true,
  },
  originRefresh: { role: "operator", isJob: true, audit: null },
  originEvict: { role: "operator", isJob: true, audit: "evict origin", event: ({ path }) => `dropped the cached bytes of ${path}` },
  originRemove: { role: "admin", audit: "remove origin", event: ({ path }) => `removed the origin of ${path}` },
};
