/**
 * How a new node becomes part of a cluster: it asks the nodes that it was told of, and learns what
 * it has to know before it can take part.
 *
 * A join that was interrupted is safe to repeat. Once the drives of the node have their identity,
 * its number is there; before that the cluster gives it a new one.
 */
import { adminService } from "@cfs/api";
import { CfsError, formatAddress } from "@cfs/core";
import type { Clock, ClusterId, Logger, NodeId } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity } from "@cfs/rpc";
import type { JoinToken } from "@cfs/trust";

/** Where to ask. */
export interface JoinOptions {
  /** Nodes of the cluster; one that answers is enough. */
  readonly seeds: readonly Address[];
  /** Of a cluster with certificates; null: others on this machine. */
  readonly token: JoinToken | null;
}

/** What enrolment yields. */
export interface Enrolment {
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** The number of the new node. */
  readonly node: number;
  readonly shardCount: number;
}

export interface EnrolParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface Newcomer {
  readonly nodeId: string;
  /** HOST:PORT, where others will reach it. */
  readonly address: string;
  readonly labels: readonly string[];
  readonly hasDriveKey: boolean;
}

const connectTimeoutMs = 3_000;
const callTimeoutMs = 15_000;

/** `security`: with which the new node calls others; null without certificates. */
export async function enter(
  { clock, logger }: EnrolParts,
  { seeds }: Pick<JoinOptions, "seeds">,
  newcomer: Newcomer,
  security: ClientSecurity | null,
): Promise<Enrolment> {
  let failure: CfsError | null = null;
  for (const seed of seeds) {
    try {
      await using client = await UnaryClient.open({ clock, security }, seed, { timeoutMs: connectTimeoutMs });
      const { clusterId, number, shards } = await client.call(
        adminService.nodeJoin,
        { ...newcomer, driveIds: [] },
        { timeoutMs: callTimeoutMs },
      );
      logger.info("the cluster takes this node in", { clusterId, node: number, by: formatAddress(seed) });
      return { clusterId: clusterId as ClusterId, nodeId: newcomer.nodeId as NodeId, node: number, shardCount: shards };
    } catch (reason) {
      failure = CfsError.from(reason);
      if (failure.code === "NO_KEY") throw failure;
      logger.warn("a seed did not help", { seed: formatAddress(seed), reason: failure.message });
    }
  }
  throw new CfsError(failure?.code ?? "INVALID", `this node could not join: ${failure?.text ?? "no seed was given"}`, {
    cause: failure,
    details: { next: "name a running server of the cluster with --seed HOST:PORT; a cluster of several machines also wants a --token" },
  });
}
