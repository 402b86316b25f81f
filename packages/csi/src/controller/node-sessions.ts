/**
 * The sessions of the nodes of Kubernetes, which carry the id of their node as host name.
 *
 * A node that was cut off sends its changes when it comes back. They must not land in a volume that
 * a pod on another node has taken over. But an eviction fails all volumes of the node, and a
 * session is also silent while the pod of its driver is replaced. So a detach waits.
 * Invariant: a session is evicted only after it was silent at each look for `fenceAfterMs`.
 */
import { adminService } from "@cfs/api";
import { Periodic, unless } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { quoted, refusal } from "../status.ts";
import type { ClusterLink } from "./cluster-link.ts";

interface Seen {
  /** Empty if it is no session of a driver. Null while that is not known. */
  readonly nodeId: string | null;
  /** Null while it answers. */
  readonly silentMs: number | null;
}

/** Other mounts of the same host are not ours to evict (node/state-directory.ts). */
const nodeMountEnd = "/node/mnt";
/** Kubernetes gives a lost node minutes. With these looks, that time counts here too. */
const lookMs = 30_000;

export class NodeSessions {
  readonly #link: Pick<ClusterLink, "admin" | "clock">;
  readonly #logger: Logger;
  readonly #fenceAfterMs: number;
  readonly #looks: Periodic;
  /** By client id. */
  #seen = new Map<string, Seen>();
  #seenMs = 0;

  constructor(link: Pick<ClusterLink, "admin" | "clock">, logger: Logger, fenceAfterMs: number) {
    this.#link = link;
    this.#logger = logger;
    this.#fenceAfterMs = fenceAfterMs;
    const options = { intervalMs: lookMs, failure: "the sessions of the nodes cannot be listed" };
    this.#looks = new Periodic({ clock: link.clock, logger }, options, () => this.#look());
    this.#looks.start();
  }

  async #look(): Promise<void> {
    const { clients } = await this.#link.admin(adminService.clientList, {});
    const [before, nowMs] = [this.#seen, this.#link.clock.monotonicMs()];
    // While the servers are away, no node can answer.
    const passedMs = nowMs - this.#seenMs > 2 * lookMs ? 0 : nowMs - this.#seenMs;
    this.#seen = new Map();
    this.#seenMs = nowMs;
    for (const { clientId, host, mountpoint, tenantId = "", isConnected, isSuspended } of clients) {
      const last = before.get(clientId);
      const silentMs = isConnected && !isSuspended ? null : (last?.silentMs ?? -passedMs) + passedMs;
      // A machine states its own host name, and that of a tenant must not hold up a detach.
      const isDriver = tenantId === "" && mountpoint.endsWith(nodeMountEnd);
      // After its start, a server has no host name for the sessions that have not come back.
      if (host === "" && tenantId === "") this.#seen.set(clientId, { nodeId: last?.nodeId ?? null, silentMs });
      else this.#seen.set(clientId, { nodeId: isDriver ? host : "", silentMs });
    }
  }

  /** A silent session counts, because the pod of its driver may be restarting. */
  async mustKnow(nodeId: string): Promise<void> {
    await this.#look();
    const nodeIds = new Set(Array.from(this.#seen.values(), (seen) => seen.nodeId));
    if (nodeIds.has(nodeId)) return;
    const [cause, next] = [`the node ${quoted(nodeId)} has no session in cfs`, "see the log of the driver's pod on that node"];
    if (!nodeIds.has(null)) throw refusal("NOT_FOUND", cause, next);
    throw refusal("UNREACHABLE", `${cause}, unless it is one that has not come back since a server started`, next);
  }

  /**
   * Resolves when each session of the node answers or has ended, and each of `writers` has ended.
   * These are the client ids in the writer marks of a volume.
   */
  async fence(ofNode: string, writers: readonly string[] = []): Promise<void> {
    if (ofNode === "" && writers.length === 0) return;
    await this.#look();
    for (const [client, { nodeId: own, silentMs }] of this.#seen) {
      const isWriter = writers.includes(client);
      if (own === "" || (own !== ofNode && !isWriter)) continue;
      const nodeId = own ?? `of the client ${client}`;
      if (silentMs === null) {
        if (!isWriter) continue;
        const next = `start its kubelet, switch it off, or fail all its volumes: cfs admin client evict ${client}`;
        throw refusal("BUSY", `the node ${nodeId} still has the volume, and its pods may write to it`, next);
      }
      if (silentMs < this.#fenceAfterMs) {
        const next = `the volume is free when it answers, or in ${Math.ceil((this.#fenceAfterMs - silentMs) / 1000)} s`;
        throw refusal("UNREACHABLE", `the node ${nodeId} is silent, and may have unsent changes`, next);
      }
      await unless(["NOT_FOUND"], () => this.#link.admin(adminService.clientEvict, { client, onlyIfAway: true }));
      this.#logger.warn("the session of a silent node was evicted, and its unsent data will go to lost+found", {
        nodeId,
        clientId: client,
      });
    }
  }

  close(): Promise<void> {
    return this.#looks.close();
  }
}
