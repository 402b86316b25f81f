/** How two sites become a pair: one makes a token, and the other one brings its secret back. */
import type { SiteAddRequest, SiteTokenRequest } from "@cfs/api";
import { CfsError, formatAddress, parseAddress, wallMs } from "@cfs/core";
import type { Address, Clock, InodeNumber, Random } from "@cfs/core";
import { createAuthority, fingerprintOf, lifetimes, newSecret, secretHash } from "@cfs/trust";
import { introduce } from "../link/link.ts";
import type { Card, Hello } from "../link/messages.ts";
import { listenAt } from "../link/route.ts";
import { formatSiteToken, parseSiteToken } from "../link/site-token.ts";
import { addressesMax, counterpart } from "../pair.ts";
import type { Pair } from "../pair.ts";
import type { Orders } from "../protocol.ts";
import { keyCardOf } from "./key-rotation.ts";

export interface PairingParts {
  readonly clock: Clock;
  readonly random: Random;
}

/** From 9400 to 9444. */
const portOffset = 44;
const portsMax = 32;

export function listenAddress({ listen }: Pick<Pair, "listen">, orders: Orders): Address {
  return listen.startsWith(":") ? { host: orders.listen.host, port: Number(listen.slice(1)) } : parseAddress(listen);
}

function addressesOf(pair: Pair, orders: Orders): readonly string[] {
  if (pair.listen === "") return [];
  if (pair.hasFixedAddresses) return pair.addresses;
  const { host, port } = listenAddress(pair, orders);
  const isEverywhere = pair.listen.startsWith(":") || host === "0.0.0.0" || host === "::";
  return (isEverywhere ? orders.hosts.slice(0, addressesMax) : [host]).map((one) => formatAddress({ host: one, port }));
}

export function cardOf(pair: Pair, orders: Orders): Card {
  const { path, role, isPaused, bytesPerSec } = pair;
  return {
    clusterId: orders.clusterId,
    path: path.slice(0, 4096),
    role,
    isPaused,
    bytesPerSec,
    isLeaving: false,
    addresses: addressesOf(pair, orders),
    keys: keyCardOf(pair),
  };
}

async function newPair(
  { clock, random }: PairingParts,
  id: string,
  root: InodeNumber,
  { path, addresses }: SiteTokenRequest | SiteAddRequest,
): Promise<Pair> {
  const own = await createAuthority(random, id, clock.wallTime().sec);
  const peer = { invitation: null, peerFingerprint: "", peerClusterId: "", peerPath: "" };
  const route = { isInviter: false, listen: "", conduit: "", addresses, hasFixedAddresses: addresses.length > 0 };
  return {
    id,
    root,
    path,
    own,
    keySinceMs: Math.floor(wallMs(clock)),
    ...peer,
    ...route,
    role: "both",
    isPaused: false,
    isLeft: false,
    bytesPerSec: 0,
    users: [],
    groups: [],
    session: "",
  };
}

async function freeListen(wanted: string, orders: Orders): Promise<string> {
  const firstPort = Math.min(orders.listen.port + portOffset, 65_536 - portsMax);
  for (let count = 0; ; count++) {
    const listen = wanted || `:${firstPort + count}`;
    try {
      await using _probe = await listenAt(listenAddress({ listen }, orders), (socket) => socket.destroy());
      return listen;
    } catch (reason) {
      if (wanted !== "" || count === portsMax - 1) throw reason;
    }
  }
}

export interface Invitation {
  readonly pair: Pair;
  readonly token: string;
  readonly untilMs: number;
  readonly addresses: readonly string[];
}

export async function invite(parts: PairingParts, orders: Orders, request: SiteTokenRequest, root: InodeNumber): Promise<Invitation> {
  const { conduit } = request;
  const [id, secret] = [Buffer.from(parts.random.bytes(new Uint8Array(16))).toString("hex"), Buffer.from(newSecret(parts.random))];
  const untilMs = wallMs(parts.clock) + 1000 * lifetimes.token;
  const pair: Pair = {
    ...(await newPair(parts, id, root, request)),
    isInviter: true,
    role: request.isOneWay ? "source" : "both",
    invitation: { secretHash: secretHash(secret), untilMs },
    listen: conduit === "" ? await freeListen(request.listen, orders) : "",
    conduit,
  };
  const addresses = addressesOf(pair, orders);
  const token = formatSiteToken({
    id,
    secret: secret.toString("hex"),
    fingerprint: fingerprintOf(pair.own.certificate),
    addresses,
    conduit,
  });
  return { pair, token, untilMs, addresses: conduit === "" ? addresses : [conduit] };
}

/** On the inviter: what changes when somebody shows this secret. Throws why nothing does. */
export function redeem({ invitation, role }: Pair, peerFingerprint: string, hello: Hello, nowMs: number): Partial<Pair> {
  if (invitation === null) {
    const next = "a directory has one other site; to replace it, run there: cfs admin site remove DIR; cfs admin site token DIR";
    throw new CfsError("KEY_REJECTED", "the token has been used already", { details: { next } });
  }
  const details = { next: "make a new one on the other site: cfs admin site token DIR" };
  if (secretHash(Buffer.from(hello.secret, "hex")) !== invitation.secretHash || hello.role === "source")
    throw new CfsError("KEY_REJECTED", "the other site has not made this token", { details });
  if (nowMs > invitation.untilMs) throw new CfsError("KEY_EXPIRED", "the token is older than an hour", { details });
  const peer = { peerFingerprint, peerClusterId: hello.clusterId, peerPath: hello.path };
  return { invitation: null, ...peer, role: role === "source" ? role : counterpart[hello.role] };
}

export async function join(parts: PairingParts, orders: Orders, request: SiteAddRequest, root: InodeNumber): Promise<Pair> {
  const { id, secret, fingerprint, addresses, conduit } = parseSiteToken(request.key);
  const known = orders.pairs.find((one) => one.id === id);
  if (known?.isInviter === true)
    throw new CfsError("INVALID", "this site has made the token itself", {
      details: { next: "use it on the other site, or name that with --server" },
    });
  if (known !== undefined)
    throw new CfsError("EXISTS", `the token has been used already, for ${known.path}`, {
      details: { next: "each directory needs its own; make one on the other site: cfs admin site token DIR" },
    });
  const { bytesPerSec, users, groups } = request;
  const pair: Pair = {
    ...(await newPair(parts, id, root, request)),
    ...(request.addresses.length === 0 && { addresses }),
    role: request.isOneWay ? "copy" : "both",
    peerFingerprint: fingerprint,
    conduit: conduit && (request.addresses[0] ?? conduit),
    bytesPerSec,
    users,
    groups,
  };
  const peer = await introduce(parts.clock, pair, cardOf(pair, orders), secret).catch((cause: unknown) => {
    const { code, text } = CfsError.from(cause);
    const next = "check that the token is unused and the newest, and open the port; or give --address, or make a token with --conduit";
    throw code === "UNREACHABLE" ? new CfsError(code, `the other site does not answer: ${text}`, { details: { next } }) : cause;
  });
  return { ...pair, role: peer.role === "source" ? "copy" : pair.role, peerClusterId: peer.clusterId, peerPath: peer.path };
}
