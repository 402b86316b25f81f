/**
 * What a pod does whose drives belong to no cluster.
 *
 * Invariant: only the first pod makes a cluster, and only while no cluster is published and every
 * other pod says that its drives are empty. So a pod that has lost its drives makes no second one,
 * even if the ConfigMap is gone too.
 */
import { CfsError } from "@cfs/core";
import type { Address } from "@cfs/core";
import { nodeTokenFor } from "./account-trust.ts";
import { type Pod, wantedPods } from "./pod.ts";
import { saysEmpty } from "./probes.ts";

export type FirstStart = { readonly kind: "init" } | { readonly kind: "join"; readonly token: string; readonly seeds: readonly Address[] };

/** Servers to ask for a token. One that answers is enough. */
const seedsMax = 8;

async function otherPods({ api, statefulSet, ordinal, addressOf }: Pod): Promise<Address[]> {
  const count = await wantedPods({ api, statefulSet });
  if (count === null) throw new CfsError("NOT_FOUND", `there is no StatefulSet ${statefulSet}`);
  return Array.from({ length: count }, (_, at) => addressOf(at)).toSpliced(ordinal, 1);
}

/** Throws why the pod has to wait. */
export async function chooseFirstStart(pod: Pod, signal: AbortSignal): Promise<FirstStart> {
  const { objects, ordinal, probesPort: port } = pod;
  const others = await otherPods(pod);
  const areEmpty = (pods: readonly Address[]): Promise<boolean[]> => Promise.all(pods.map(({ host }) => saysEmpty({ host, port })));
  const published = await objects.published();
  if (published !== null) {
    const answers = await areEmpty(others);
    const seeds = others.filter((_, at) => answers[at] === false).slice(0, seedsMax);
    if (seeds.length === 0) {
      const next = `give them their volumes back; for a new, empty file system: kubectl delete configmap ${objects.name}`;
      throw new CfsError("NOT_FOUND", `cluster ${published.clusterId} has run here, but no pod has its drives; ${next}`);
    }
    await objects.followSecret();
    return { kind: "join", seeds, token: await nodeTokenFor(pod, published.authority, seeds, signal) };
  }
  if (ordinal !== 0) throw new CfsError("AGAIN", `no server has made the ConfigMap ${objects.name} yet`);
  const answers = await areEmpty(others);
  const unsure = others.find((_, at) => answers[at] === false);
  if (unsure !== undefined)
    throw new CfsError("AGAIN", `a new cluster needs all pods with empty drives, and ${unsure.host} does not run or has data`);
  await objects.makeSecret();
  return { kind: "init" };
}
