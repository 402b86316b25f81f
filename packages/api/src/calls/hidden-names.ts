/**
 * Takes the names of files and directories out of replies, for a viewer. A free text, such as the
 * last error of a worker, goes as a whole: nobody can tell which of its words are names.
 */
import type { IndexState, SiteInfo, SnapshotInfo, TierStatus, Wait } from "../generated/messages.ts";
import { publicPart } from "./sentence.ts";

const hiddenText = "(hidden)";

/** An empty text and the root of the file system name nothing. */
export function hidden(text: string): string {
  return text === "" || text === "/" ? text : hiddenText;
}

export function withoutPath<One extends { readonly path: string }>(one: One): One {
  return { ...one, path: hidden(one.path) };
}

/** For `needsOperator`. */
export function namesPath({ path }: { readonly path: string }): string | false {
  return path !== "" && path !== "/" && "ask about a path";
}

/** A schedule names its snapshots after their directory, and so do people. */
export function viewedSnapshot(snapshot: SnapshotInfo): SnapshotInfo {
  return { ...withoutPath(snapshot), name: `(hidden ${snapshot.consistencyPoint})` };
}

export function viewedWait(wait: Wait): Wait {
  return { ...wait, path: "" };
}

export function viewedIndex<Reply extends { readonly index: IndexState }>(reply: Reply): Reply {
  return { ...reply, index: { ...reply.index, problem: hidden(reply.index.problem) } };
}

export function viewedSite(site: SiteInfo): SiteInfo {
  return { ...withoutPath(site), peerPath: hidden(site.peerPath), problem: hidden(site.problem), warnings: site.warnings.map(hidden) };
}

export function viewedTier(tier: TierStatus): TierStatus {
  return { ...tier, url: publicPart(tier.url), endpoint: publicPart(tier.endpoint), warnings: tier.warnings.map(hidden) };
}
