/**
 * `cfs repair --force-quorum --assist`: offers the replicas of this survivor to the one that leads
 * the repair, and carries out its order. Until that order nothing changes.
 */
import { CfsError, Serial } from "@cfs/core";
import { payloadPool } from "@cfs/drives";
import { RpcServer, serveUnary } from "@cfs/rpc";
import type { Address } from "@cfs/rpc";
import { checkMachine, withSafeAddress } from "../main.ts";
import type { ServerOptions } from "../main.ts";
import { onlyNodes } from "../trust/only-nodes.ts";
import { OwnSurvivor } from "./own-survivor.ts";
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
  const isOpen = (path: string): boolean => Object.values(survivorService).some((method) => method.path === path);
  const closed = new CfsError("UNREACHABLE", "this server is being repaired");
  const security = onlyNodes(own.secrets, { isOpen, closed, revokedIds: inventory.revokedIds });
  const rpc = await RpcServer.listen({ clock, pool: payloadPool(io.pool), security, admission: server.admission }, server.listen, {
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
