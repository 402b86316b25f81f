/**
 * The drives of a node at its start, and what it has to know beside them when it joins a cluster.
 *
 * A node that joins other machines first trades its token for a certificate, with which it makes
 * itself known. Its secrets are on its drives before it takes part.
 */
import { existsSync } from "node:fs";
import { hostname } from "node:os";
import { enter } from "@cfs/cluster";
import type { Enrolment, JoinOptions } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { newId, openDrives } from "@cfs/drives";
import type { OpenDrives } from "@cfs/drives";
import { clusterSecurity } from "@cfs/rpc";
import type { DriveKeys } from "@cfs/storage";
import type { NodeSecrets } from "@cfs/trust";
import { mustNotBeOfCluster } from "./cluster-note.ts";
import { mustBeRepaired } from "./repair-mark.ts";
import type { ServerOptions } from "./main.ts";
import { keepSecrets } from "./trust/authority-secret.ts";
import type { SecretPlace } from "./trust/authority-secret.ts";
import { enrolNode } from "./trust/enrol-node.ts";
import type { EnrolledNode } from "./trust/enrol-node.ts";
import { ownAddress } from "./trust/reachable.ts";
import { SecretsFiles } from "./trust/secrets-files.ts";

const enrolTimeoutMs = 15_000;

/** The drives of this node. New ones join the cluster that `options` names, or make a new one. */
export async function openOrJoin(
  parts: Parameters<typeof openDrives>[0] & { readonly keys: DriveKeys },
  options: ServerOptions,
): Promise<{ readonly drives: OpenDrives; readonly shardCount: number | null }> {
  const { data, degraded: isDegraded, join, listen, advertise, labels, shardCount, tier, home, isInit, authoritySecret } = options;
  const { devices, namedData: named = data } = options;
  mustBeRepaired(data);
  const isNew = !data.some((path) => existsSync(`${path}/identity.json`));
  const hasChanged = named.join("\0") !== data.join("\0");
  if (isNew && ((join === null && !isInit) || hasChanged)) mustNotBeOfCluster(home, data);
  if (hasChanged) parts.logger.info("drives were added or removed, so the server uses these", { drives: data.join(", ") });
  // A wrong bucket must leave new drives empty.
  if (tier !== undefined && isNew) await (await import("@cfs/tier/recovery")).checkBucket(parts, tier, null);
  if (join === null)
    return {
      drives: await openDrives(parts, data, { isDegraded: isDegraded || options.isUnattended === true, devices, named }),
      shardCount,
    };
  let secrets: NodeSecrets | null = null;
  let enrolment: Enrolment | null = null;
  const address = ownAddress(listen, advertise);
  const joinAs = async (nodeId: string): Promise<Enrolment> => {
    secrets ??= await enrolled(parts, join, nodeId, { home, file: authoritySecret });
    const security = secrets === null ? null : clusterSecurity(parts.clock, secrets.clusterId, secrets);
    return (enrolment = await enter(parts, join, { nodeId, address, labels, hasDriveKey: parts.keys.isOn }, security));
  };
  const drives = await openDrives(parts, data, { isDegraded, devices, named, newOwner: () => joinAs(newId(parts.random)) });
  const files = new SecretsFiles({ ...parts, paths: () => drives.list.map(({ path }) => path) });
  try {
    // Drives that have joined before go on; what they may lack is learned again.
    secrets ??= await files.read(drives);
    // The cluster would use up the token, and wait for this node forever.
    if (secrets === null && join.token !== null && drives.node === 1) {
      throw new CfsError("INVALID", "these drives have a file system of their own, so they cannot join a cluster", {
        details: { next: "join with empty drives; the token was not used" },
      });
    }
    const { clusterId, shardCount: shards } = enrolment ?? (await joinAs(drives.nodeId));
    if (clusterId !== drives.clusterId) {
      throw new CfsError("INVALID", `these drives belong to cluster ${drives.clusterId}, and the seeds to ${clusterId}`, {
        details: { next: "use empty drives, or start the server without joining: cfs server start" },
      });
    }
    if (secrets !== null) await files.write(secrets);
    return { drives, shardCount: shards };
  } catch (reason) {
    drives.close();
    throw reason;
  }
}

/** Null without a token. */
async function enrolled(
  { clock, logger }: Parameters<typeof openDrives>[0],
  { seeds, token }: JoinOptions,
  nodeId: string,
  place: Omit<SecretPlace, "clusterId">,
): Promise<NodeSecrets | null> {
  if (token === null) return null;
  let failure: CfsError | null = null;
  for (const seed of seeds) {
    let node: EnrolledNode;
    try {
      node = await enrolNode({ clock }, seed, { token, nodeId, name: hostname() }, { timeoutMs: enrolTimeoutMs });
    } catch (reason) {
      failure = CfsError.from(reason);
      logger.warn("a seed did not let this machine in", { seed: `${seed.host}:${seed.port}`, reason: failure.message });
      continue;
    }
    await keepSecrets({ ...place, clusterId: node.secrets.clusterId }, node.authoritySecrets);
    return node.secrets;
  }
  if (failure?.code.startsWith("KEY_") === true)
    throw new CfsError(failure.code, failure.text, { details: { next: "get a new token: cfs admin token create --node" } });
  throw failure ?? new CfsError("INVALID", "no server of the cluster is named");
}
