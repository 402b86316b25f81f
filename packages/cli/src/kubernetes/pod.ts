/** What the parts of a server's pod share, and how they wait for each other. */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError, isDefect } from "@cfs/core";
import type { Address, Logger, ServerAddress } from "@cfs/core";
import { z } from "zod";
import type { ClusterObjects } from "./cluster-objects.ts";
import type { KubeApi } from "./kube-api.ts";
import type { PodState } from "./probes.ts";

export interface AccountRule {
  readonly subject: string;
  readonly grants: readonly string[];
}

export interface Pod {
  readonly api: KubeApi;
  readonly objects: ClusterObjects;
  readonly logger: Logger;
  readonly state: PodState;
  readonly statefulSet: string;
  /** From 0. */
  readonly ordinal: number;
  /** Where others reach the server of a pod. */
  readonly addressOf: (ordinal: number) => Address;
  readonly probesPort: number;
  /** Where this pod reaches its own server. */
  readonly local: ServerAddress;
  /** The file with the token of the service account for the audience "cfs". */
  readonly identityToken: string;
  readonly rules: readonly AccountRule[];
  readonly maintenanceMs: number;
}

export interface RunningPod extends Pod {
  /** The number of its server. */
  readonly node: number;
}

const againMs = 1_000;
const againMaxMs = 5_000;

const setShape = z.object({
  metadata: z.object({ deletionTimestamp: z.string().nullish() }).optional(),
  spec: z.object({ replicas: z.int().min(0).max(10_000) }),
});

/** Null if the StatefulSet is gone, or about to go. */
export async function wantedPods({ api, statefulSet }: Pick<Pod, "api" | "statefulSet">): Promise<number | null> {
  const found = await api.get(`/apis/apps/v1/namespaces/${api.namespace}/statefulsets/${statefulSet}`, setShape);
  return found === null || typeof found.metadata?.deletionTimestamp === "string" ? null : found.spec.replicas;
}

/** Repeats `attempt` until it succeeds or `signal` aborts. The log has each new reason once. */
export async function keepTrying<T>(logger: Logger, signal: AbortSignal, waitsFor: string, attempt: () => Promise<T>): Promise<T> {
  let logged = "";
  for (let pauseMs = againMs; ; pauseMs = Math.min(againMaxMs, pauseMs * 1.2)) {
    signal.throwIfAborted();
    try {
      return await attempt();
    } catch (reason) {
      signal.throwIfAborted();
      if (isDefect(reason)) throw reason;
      const { message } = CfsError.from(reason);
      if (message !== logged) logger.info(`waiting ${waitsFor}`, { reason: message });
      logged = message;
    }
    await delay(pauseMs, undefined, { signal });
  }
}
