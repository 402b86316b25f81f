/** The trust book as a node has it: it reads its own replica, and the coordinator writes. */
import type { ServingCalls } from "@cfs/cluster";
import { firstGroup } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import { encodeCommand } from "@cfs/namespace";
import type { TrustLog } from "./cluster-trust.ts";

const trustTimeoutMs = 15_000;

export function trustLogOf(replicas: Replicas, calls: Pick<ServingCalls, "trustChange">): TrustLog {
  return {
    get book() {
      return replicas.machine(firstGroup).state.trust();
    },
    get rulesVersion() {
      return replicas.machine(firstGroup).state.superblock()?.rulesVersion ?? 1;
    },
    get others() {
      return (replicas.map?.nodes ?? []).flatMap(({ number, state, address }) =>
        number === replicas.self || state === "removed" ? [] : [address],
      );
    },
    get nodes() {
      return replicas.map?.nodes ?? [];
    },
    auditLine: (node, seq) => replicas.machine(firstGroup).state.auditLine(node, seq),
    run: (command) => {
      const context = { signal: AbortSignal.timeout(trustTimeoutMs), peer: "this node", isForwarded: false, identity: null };
      return calls.trustChange({ command: encodeCommand(command) }, context);
    },
  };
}
