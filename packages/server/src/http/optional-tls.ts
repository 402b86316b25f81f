/**
 * Lets one HTTP server take connections with and without TLS, so the dashboard needs no second
 * port. A TLS handshake begins with the byte 22, and no HTTP method does.
 */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import type { SecureContext } from "node:tls";
import type { KeyedCertificate } from "@cfs/trust";

const handshakeByte = 22;

/** `certificate` may change with each connection. Returns what ends all connections. */
export function acceptTlsToo(server: Server, certificate: () => KeyedCertificate, timeoutMs: number): () => void {
  const { createSecureContext, TLSSocket } = process.getBuiltinModule("node:tls");
  const listeners = server.listeners("connection") as ((socket: Socket) => void)[];
  const sockets = new Set<Socket>();
  let known: { readonly cert: string; readonly context: SecureContext } | null = null;
  const contextNow = (): SecureContext => {
    const { key, certificate: cert } = certificate();
    if (known?.cert !== cert) known = { cert, context: createSecureContext({ key, cert, minVersion: "TLSv1.3" }) };
    return known.context;
  };
  server.removeAllListeners("connection").on("connection", (socket: Socket) => {
    // From the moment at which HTTP has the connection, its own time limits hold.
    const drop = (): void => void socket.destroy();
    const late = setTimeout(drop, timeoutMs);
    const handOver = (ready: Socket): void => {
      clearTimeout(late);
      ready.off("end", drop);
      for (const listener of listeners) listener.call(server, ready);
    };
    sockets.add(socket);
    socket.once("close", () => {
      clearTimeout(late);
      sockets.delete(socket);
    });
    // A probe that only connects must not keep one of the few connections.
    socket.on("error", drop).once("end", drop);
    socket.once("data", (first: Buffer) => {
      socket.pause().unshift(first);
      if (first[0] !== handshakeByte) {
        handOver(socket);
        socket.resume();
        return;
      }
      const secure = new TLSSocket(socket, { isServer: true, secureContext: contextNow() });
      secure
        .on("error", drop)
        .once("end", drop)
        .once("secure", () => handOver(secure));
    });
  });
  return () => {
    for (const socket of sockets) socket.destroy();
  };
}
