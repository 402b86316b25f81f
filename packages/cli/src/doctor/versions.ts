/** Whether the servers, mounts and gateways run the release that this machine has. */
import type { Client } from "@cfs/api";
import { mountName, ownVersion, releasesOf } from "@cfs/core";
import { silentVersion } from "../admin/old-servers.ts";
import { type Finding, fine, warning } from "./finding.ts";
import type { Answer } from "./survey.ts";

const namedMountsMax = 3;
const cost = "different releases are meant to work together during an upgrade only";

export function versionFindings(answers: readonly Pick<Answer, "address" | "reply">[], own: string = ownVersion()): Finding[] {
  const known = answers.flatMap(({ address, reply }) => (reply === null ? [] : [{ address, version: reply.version }]));
  const others = known.filter(({ version }) => version !== own);
  if (others.length === 0) return [fine("version", `this machine has cfs ${own}${known.length > 0 ? ", as the servers that answer" : ""}`)];
  const next = "upgrade and restart the servers one after the other, then the mounts";
  return others.map(({ address, version }) =>
    warning("version", `${address} runs cfs ${version || silentVersion}, and this machine has ${own}`, cost, next),
  );
}

/** One for each other release. A server of 0.2.0 or earlier does not know them. */
export function mountVersionFindings(
  mounts: readonly Pick<Client, "clientId" | "host" | "mountpoint" | "version">[],
  own: string = ownVersion(),
): Finding[] {
  const next = "see: cfs admin client list; upgrade a mount with cfs mount --upgrade, and restart a gateway";
  return releasesOf(mounts)
    .filter((release) => release !== own)
    .map((release) => {
      const names = mounts.filter(({ version }) => version === release).map(mountName);
      const more = names.length > namedMountsMax ? ` and ${names.length - namedMountsMax} more` : "";
      return warning(
        "version",
        `cfs ${release} serves ${names.slice(0, namedMountsMax).join(", ")}${more}, and this machine has ${own}`,
        cost,
        next,
      );
    });
}
