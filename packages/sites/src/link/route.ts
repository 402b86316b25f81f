/**
 * How a site gets a connection to the other one: it listens, it dials, or both meet at a conduit.
 */
import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { addressError, CfsError } from "@cfs/core";
import type { Address } from "@cfs/core";
import type { Pair } from "../pair.ts";
import { dial, meet, secure } from "./sockets.ts";
import type { Secured, SocketParts } from "./sockets.ts";

export type Route = Pick<Pair, "id" | "isInviter" | "own" | "peerFingerprint" | "peerNextFingerprint" | "listen" | "addresses" | "conduit">;

export interface Reached extends Secured {
  readonly address: string;
}

const connectionsMax = 128;

export function isPeer({ peerFingerprint, peerNextFingerprint }: Route, fingerprint: string): boolean {
  return fingerprint === peerFingerprint || fingerprint === peerNextFingerprint;
}

export async function listenAt(address: Address, onSocket: (socket: Socket) => void): Promise<Server> {
  const server = Object.assign(createServer({ noDelay: true }, onSocket), { maxConnections: connectionsMax });
  await once(server.listen(address), "listening").catch((reason: unknown) => {
    throw addressError(address, reason as NodeJS.ErrnoException);
  });
  return server;
}

async function reachAt(parts: SocketParts, route: Route, address: string, lane: number): Promise<Reached> {
  const { id, isInviter, conduit } = route;
  const place = hash("sha256", `cfs conduit ${id} ${lane}`);
  const plain = await (conduit === "" ? dial(parts, address) : meet(parts, conduit, { place, isInviter }));
  const secured = await secure(parts, plain, route.own, isInviter);
  // The inviter judges the other end by its greeting.
  if (isInviter || isPeer(route, secured.fingerprint)) return { ...secured, address };
  secured.socket.destroy();
  const next = "a newer token replaces an older one; see on the other site: cfs admin site status";
  throw new CfsError("KEY_REJECTED", `the site at ${address} is not the one that the token names`, { details: { next } });
}

/** Only the coordinator of the other site listens, so all its addresses are tried at once. */
export async function reach(parts: SocketParts, route: Route, lane: number): Promise<Reached> {
  const attempts = (route.conduit === "" ? route.addresses : [route.conduit]).map((address) => reachAt(parts, route, address, lane));
  const first = await Promise.any(attempts).catch((all: unknown) => {
    const errors = (all as AggregateError).errors.map(CfsError.from);
    const texts = errors.slice(0, 3).map(({ text }) => text);
    throw errors.find(({ code }) => code !== "UNREACHABLE") ?? new CfsError("UNREACHABLE", texts.join(", ") || "no address is known");
  });
  for (const attempt of attempts) attempt.then((other) => other === first || other.socket.destroy(), CfsError.from);
  return first;
}
