/** Whether the servers run the release that this machine has. */
import { ownVersion } from "@cfs/core";
import { type Finding, fine, warning } from "./finding.ts";
import type { Answer } from "./survey.ts";

/** The only release that does not report its version. */
const silentVersion = "0.1.0";

export function versionFindings(answers: readonly Pick<Answer, "address" | "reply">[], own: string = ownVersion()): Finding[] {
  const known = answers.flatMap(({ address, reply }) => (reply === null ? [] : [{ address, version: reply.version }]));
  const others = known.filter(({ version }) => version !== own);
  if (others.length === 0) return [fine("version", `this machine has cfs ${own}${known.length > 0 ? ", as the servers that answer" : ""}`)];
  const cost = "different releases are meant to work together during an upgrade only";
  const next = "upgrade and restart the servers one after the other, then the mounts";
  return others.map(({ address, version }) =>
    warning("version", `${address} runs cfs ${version || silentVersion}, and this machine has ${own}`, cost, next),
  );
}
