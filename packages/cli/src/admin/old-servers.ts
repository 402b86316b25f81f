/** Finds the servers that an upgrade has not reached, for the commands that these refuse. */
import type { Node, NodeListReply, UpgradeReply } from "@cfs/api";
import { CfsError, compareReleases, ownVersion, releasesOf, serverReleasesText } from "@cfs/core";

/** The only release that does not report its version. */
export const silentVersion = "0.1.0";

const holdAdvice = 'servers can still go back; to keep it so, check that one logs "this server holds upgrades" before you upgrade the last';

/** An older server lists no releases, but its reply shows its own. */
export function nodesWithReleases({ nodes, version }: Pick<NodeListReply, "nodes" | "version">): Node[] {
  return nodes.map((node) => (node.isSelf && node.version === "" ? { ...node, version: version || silentVersion } : node));
}

/**
 * For a field of a request, which a server before `release` would ignore. `feature` is a plural.
 */
export function mustBeUpgraded(list: Pick<NodeListReply, "nodes" | "version">, release: string, feature: string): void {
  // A preview of the release has the field.
  if (nodesWithReleases(list).some(({ version }) => version !== "" && compareReleases(version.replace(/[-+].*/, ""), release) < 0))
    throw new CfsError("NOT_SUPPORTED", `${feature} need cfs ${release} on all servers`);
}

/** A server refuses a method that it does not know. If only a grant is missing, it says that. */
function withReleaseHint(reason: unknown): unknown {
  if (reason instanceof CfsError && /unknown grant in (viewer|operator|tenant-admin:\S+); there are admin, root and ids/.test(reason.text))
    return new CfsError("NOT_SUPPORTED", "the server runs a release without roles", { cause: reason });
  if (!(reason instanceof CfsError) || reason.code !== "NOT_PERMITTED" || reason.details["next"] !== undefined) return reason;
  const method = /may not call (\S+)$/.exec(reason.text)?.[1];
  if (method === undefined) return reason;
  const details = { next: "it runs an earlier release; upgrade all servers first" };
  return new CfsError("NOT_SUPPORTED", `the server does not know ${method}`, { cause: reason, details });
}

/**
 * Servers refuse what needs newer rules in many places, and not all of these can say why. So each
 * NOT_SUPPORTED names the servers that are behind. Any other failure stays as it is.
 */
export async function withOldServers(
  failure: unknown,
  list: () => Promise<Pick<NodeListReply, "nodes" | "version">>,
  own: string = ownVersion(),
): Promise<unknown> {
  const reason = withReleaseHint(failure);
  if (!(reason instanceof CfsError) || reason.code !== "NOT_SUPPORTED") return reason;
  const nodes = await list().then(nodesWithReleases, () => []);
  const newest = releasesOf([...nodes, { version: own }]).at(-1) ?? own;
  const behind = nodes.filter(({ version }) => version === "" || compareReleases(version, newest) < 0);
  if (behind.length === 0) return reason;
  // Whoever asks about the hold may have forgotten it, and the usual advice would end the way back.
  const isAboutHold = reason.text.includes("/UpgradeShow");
  const details = isAboutHold ? { next: holdAdvice } : { next: "upgrade all servers first; see: cfs admin node list", ...reason.details };
  return new CfsError(reason.code, `${reason.text} (${serverReleasesText(behind)})`, { cause: reason, details });
}

/**
 * Under old rules, servers ask for an upgrade of all servers. If that is done and held, the next
 * step is another one. It cannot be undone, so no other refusal may suggest it.
 */
export async function withHeldUpgrade(reason: unknown, show: () => Promise<Pick<UpgradeReply, "isHeld" | "obstacle">>): Promise<unknown> {
  if (!(reason instanceof CfsError) || reason.code !== "NOT_SUPPORTED") return reason;
  if (!/upgrade (?:all|and start all|them)|finish the upgrade/.test(`${reason.text} ${reason.details["next"]}`)) return reason;
  const upgrade = await show().catch(() => null);
  if (upgrade?.isHeld !== true) return reason;
  const step = "make it final, which ends the way back: cfs admin upgrade finish";
  const next = upgrade.obstacle === "" ? step : `${upgrade.obstacle}; when all servers run the new release, ${step}`;
  return new CfsError("NOT_SUPPORTED", "this feature is off while the upgrade is held", { cause: reason, details: { next } });
}
