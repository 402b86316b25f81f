/** Whether this machine reaches each server, and whether the servers reach each other. */
import { CfsError, type MountEntry, shownText } from "@cfs/core";
import { type Finding, fine, problem, refusal, warning } from "./finding.ts";
import type { Answer, Survey } from "./survey.ts";

function reachFinding({ address, reply, failure }: Answer, all: readonly Answer[]): Finding {
  if (failure?.code.startsWith("KEY_") === true) {
    const renew = "set this machine up with a new token: cfs setup token";
    const next = failure.code === "KEY_EXPIRED" ? `compare the clocks; if they agree, ${renew}` : renew;
    return problem("server", `${address}: ${failure.text}`, "this machine has no access", next);
  }
  if (failure !== null) {
    const cost = "if it is down, fewer other servers may fail; if only this machine misses it, mounts here are slower";
    const next = "there, run: systemctl status 'cfs-server*'; open its port for TCP and UDP";
    return problem("server", `${address} does not answer: ${failure.text}`, cost, next);
  }
  if (reply === null) return fine("server", `${address} takes connections`);
  const self = reply.nodes.find(({ isSelf }) => isSelf);
  const isMissed = (other: Answer): boolean =>
    other.reply?.nodes.some(({ nodeId, state }) => nodeId === self?.nodeId && state === "NODE_DOWN") === true;
  const deaf = all.find(isMissed);
  if (deaf === undefined) return fine("server", `${address} answers`);
  const found = `${address} answers this machine, but ${deaf.address} takes it for down`;
  return problem("server", found, "the cluster works without it", "open the port between the servers, also for UDP");
}

const namedMountsMax = 5;

/** The servers to check, if all mounts name the same ones. */
export function chooseMounted(mounts: readonly Pick<MountEntry, "source" | "mountpoint">[]): { finding: Finding; source: string | null } {
  const named = mounts.filter(({ source }) => /^\S+:\d+$/.test(source));
  const groups = [...Map.groupBy(named, ({ source }) => source)];
  const names = groups.slice(0, namedMountsMax).map(([source, [first]]) => shownText(`${source}, of the mount ${first?.mountpoint}`));
  const [check, only] = ["server.choice", groups.length === 1 ? groups[0]?.[0] : undefined];
  if (only !== undefined) return { finding: fine(check, `the servers to check are ${names.join()}`), source: only };
  if (groups.length === 0) return { finding: fine(check, "no cluster is checked, because none is set up, mounted or named"), source: null };
  const found = `the mounts of this machine name different servers: ${names.join("; ")}${groups.length > namedMountsMax ? "; …" : ""}`;
  return { finding: warning(check, found, "no cluster is checked", "name one: cfs doctor --server ADDRESS"), source: null };
}

export function serverFindings({ certificate, answers, status }: Survey): Finding[] {
  const found = answers.map((answer) => reachFinding(answer, answers));
  const unchecked = "versions, clocks and the other servers are not checked";
  if (certificate === "ended")
    found.push(warning("certificate", "the certificate of this user has ended", unchecked, "check the clock; `cfs status` renews it"));
  if (certificate === "none")
    found.push(warning("certificate", "this user has no certificate of the cluster", unchecked, "check again after `cfs setup`, as root"));
  if (status instanceof CfsError) found.push(refusal("cluster", status, "programs wait", "see: cfs admin node list"));
  else if (status !== null) {
    const cost = "the data may be less safe than it should be";
    found.push(...status.warnings.map((text) => warning("cluster", text, cost, "see: cfs admin status")));
    if (status.warnings.length === 0) found.push(fine("cluster", "the cluster reports no trouble"));
  }
  return found;
}
