/**
 * The secrets with which a node seals its gossip. The kernel names no user for a UDP packet. So
 * servers without certificates keep a secret in the first shard, which only admitted users reach.
 */
import { CfsError } from "@cfs/core";
import type { Logger, Random } from "@cfs/core";
import { rulesWithGossipKey } from "@cfs/namespace";
import type { TrustLog } from "./cluster-trust.ts";
import type { NodeTrust } from "./node-trust.ts";

export interface GossipSecretsParts {
  readonly trust: () => Pick<NodeTrust, "gossipKeys"> | null;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Returns what gives the secrets of the moment, and stores the first one. Null: a server of 0.5.0
 * may take part, which knows no such secret.
 */
export function gossipSecrets(
  { trust, random, logger }: GossipSecretsParts,
  log: Pick<TrustLog, "book" | "rulesVersion" | "run">,
): () => readonly string[] | null {
  const key = Buffer.from(random.bytes(new Uint8Array(32))).toString("hex");
  let isProposing = false;
  return () => {
    const ofCluster = trust()?.gossipKeys;
    if (ofCluster !== undefined) return ofCluster;
    if ((log.rulesVersion ?? 0) < rulesWithGossipKey) return null;
    const { gossipKey } = log.book;
    if (gossipKey === "" && !isProposing) {
      isProposing = true;
      // With the date 0, this change ends no token.
      log
        .run({ type: "changeTrust", nowSec: 0, change: { kind: "setGossipKey", key } })
        .finally(() => (isProposing = false))
        .catch((reason: unknown) => logger.debug("the gossip has no key yet", { reason: CfsError.from(reason).message }));
    }
    return [gossipKey || key];
  };
}
