/**
 * The connections between two sites: TCP, perhaps through a conduit, and TLS 1.3 on it.
 *
 * No authority and no date counts here. TLS proves that the other end has the key of a certificate,
 * and the caller compares its fingerprint. So a link survives any outage and any wrong clock.
 */
import { addAbortListener, once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { connect as connectTls, createSecureContext, TLSSocket } from "node:tls";
import { CfsError, parseAddress } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { fingerprintOf } from "@cfs/trust";
import type { KeyedCertificate } from "@cfs/trust";
import { encodeMeeting, meetingWaitMs } from "../conduit/meeting-format.ts";
import type { Meeting } from "../conduit/meeting-format.ts";
import { linkProtocol } from "./frame-format.ts";

export interface SocketParts {
  readonly clock: Clock;
  /** Ends all sockets. */
  readonly signal: AbortSignal;
}

export interface Secured {
  readonly socket: TLSSocket;
  /** Of the certificate of the other end. */
  readonly fingerprint: string;
}

const connectTimeoutMs = 5_000;
const handshakeMs = 15_000;

/** Whoever waits for the socket hears of its errors. At other times it only closes. */
export function owned<One extends Socket>({ signal }: SocketParts, socket: One): One {
  const listener = addAbortListener(signal, () => socket.destroy());
  return socket.on("error", () => socket.destroy()).once("close", () => listener[Symbol.dispose]());
}

async function until({ clock }: SocketParts, socket: Socket, event: string, limit: { timeoutMs: number; failure: string }): Promise<void> {
  const cancel = clock.after(limit.timeoutMs, () => socket.destroy(new Error(`no answer within ${limit.timeoutMs / 1000} s`)));
  try {
    await Promise.race([once(socket, event), once(socket, "close").then(() => Promise.reject(new Error("the connection was closed")))]);
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    throw new CfsError("UNREACHABLE", `${limit.failure}: ${code ?? message}`, { cause });
  } finally {
    cancel();
  }
}

export async function dial(parts: SocketParts, address: string): Promise<Socket> {
  const socket = owned(parts, connect({ ...parseAddress(address), noDelay: true }));
  await until(parts, socket, "connect", { timeoutMs: connectTimeoutMs, failure: `cannot connect to ${address}` });
  return socket;
}

/** Resolves when the other site has come to the same place of the conduit. */
export async function meet(parts: SocketParts, conduit: string, meeting: Meeting): Promise<Socket> {
  const socket = await dial(parts, conduit);
  const failure = `the other site is not at the conduit ${conduit}`;
  socket.write(encodeMeeting(meeting));
  await until(parts, socket, "readable", { timeoutMs: meetingWaitMs, failure });
  if (socket.read(1) !== null) return socket;
  socket.destroy();
  throw new CfsError("UNREACHABLE", `the conduit ${conduit} has closed the connection; see its log`);
}

export async function secure(parts: SocketParts, plain: Socket, own: KeyedCertificate, isServer: boolean): Promise<Secured> {
  const secureContext = createSecureContext({ key: own.key, cert: own.certificate, minVersion: "TLSv1.3" });
  const options = { secureContext, rejectUnauthorized: false, ALPNProtocols: [linkProtocol] };
  const socket = owned(
    parts,
    isServer ? new TLSSocket(plain, { ...options, isServer, requestCert: true }) : connectTls({ ...options, socket: plain }),
  );
  await until(parts, socket, "secure", { timeoutMs: handshakeMs, failure: "no TLS connection to a site" });
  const certificate = socket.getPeerX509Certificate();
  if (certificate !== undefined && socket.alpnProtocol === linkProtocol) return { socket, fingerprint: fingerprintOf(certificate) };
  socket.destroy();
  throw new CfsError("UNREACHABLE", "the other end is no site of cfs");
}
