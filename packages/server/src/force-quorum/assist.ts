/**
 * `cfs repair --force-quorum --assist`: offers the replicas of this survivor to the one that leads
 * the repair, and carries out its order. Until that order nothing changes.
 */
import { X509Certificate } from "node:crypto";
import { CfsError, Serial } from "@cfs/core";
import { payloadPool } from "@cfs/drives";
import { RpcServer, serveUnary } from "@cfs/rpc";
import type { Address, ServerSecurity } from "@cfs/rpc";
import { judgeCertificate } from "@cfs/trust";
import { checkMachine, withSafeAddress } from "../main.ts";
import type { ServerOptions } from "../main.ts";
import { OwnSurvivor } from "./own-survivor.ts";
import type { Inventory } from "./own-survivor.ts";
import { replaceMetadata } from "./replace.ts";
import { survivorService } from "./survivor-calls.ts";
import type { Order, Survivor } from "./survivor-calls.ts";

export interface AssistEvents {
  readonly signal: AbortSignal;
  readonly onNote: (text: string) => void;
  readonly onWaiting: (node: number, address: Address) => void;
}

/** For the answer to reach the leader. */
const lingerMs = 1_000;

/** Only servers of the cluster come in. Mounts hear what a stopped server would tell them. */
function onlyNodes({ secrets }: OwnSurvivor, { revokedIds }: Inventory): ServerSecurity | null {
  if (secrets === null) return null;
  const authorities = secrets.authorities.map((text) => new X509Certificate(text));
  const refusal = (certificate: X509Certificate | null, path: string): CfsError | null => {
    if (certificate === null || Object.values(survivorService).every((method) => method.path !== path))
      return new CfsError("UNREACHABLE", "this server is being repaired");
    try {
      const { identity } = judgeCertificate(certificate, { clusterId: secrets.clusterId, authorities, actsAs: "node" });
      if (identity.role !== "node" || revokedIds.has(identity.id))
        return new CfsError("KEY_REVOKED", "the caller is no server of this cluster any more");
      // Without a majority nobody could renew, so the dates say nothing.
      return null;
    } catch (reason) {
      return CfsError.from(reason);
    }
  };
  return {
    credentials: secrets,
    failed: () => undefined,
    meet: (certificate) => ({ identity: null, refusal: (path) => refusal(certificate, path), farewell: () => null }),
  };
}

export async function assist(
  asked: ServerOptions,
  { signal, onNote, onWaiting }: AssistEvents,
): Promise<{ readonly node: number; readonly leader: number }> {
  await using own = await OwnSurvivor.open(asked);
  const { clock, io, logger } = own.parts;
  const { node, nodeId } = own.drives;
  if (own.decision?.order.leader === node)
    throw new CfsError("BUSY", "this server leads a repair that has not ended", { details: { next: "run the command without --assist" } });
  const server = withSafeAddress(asked, logger);
  await checkMachine(server);
  const inventory = await own.inventory(onNote);
  const [done, turns] = [Promise.withResolvers<number>(), new Serial()];
  let taken: Order | null = own.decision?.order ?? null;
  const obey: Survivor["obey"] = async (order) => {
    if (order.nodeId !== nodeId) throw new CfsError("INVALID", `the order is not for server ${node}`);
    if (taken !== null && taken.timeMs !== order.timeMs)
      throw new CfsError("BUSY", `server ${node} belongs to the repair of server ${taken.leader}`);
    taken = order;
    await own.decide({ order, plan: null, waiting: [] });
    await replaceMetadata(own, order);
    await own.decide(null);
    clock.after(lingerMs, () => done.resolve(order.leader));
    return null;
  };
  const routes = serveUnary({ clock }, survivorService, {
    ...inventory,
    greet: async () => ({ ...inventory.greeting, isBound: taken !== null }),
    obey: (order) => turns.run(() => obey(order)),
  });
  const rpc = await RpcServer.listen({ clock, pool: payloadPool(io.pool), security: onlyNodes(own, inventory) }, server.listen, {
    routes,
    onConnection: (connection) => void connection.close().catch(() => undefined),
  });
  try {
    signal.throwIfAborted();
    signal.addEventListener("abort", () => done.reject(signal.reason), { once: true });
    onWaiting(node, rpc.address);
    return { node, leader: await done.promise };
  } finally {
    await turns.ended();
    await rpc.close();
  }
}
