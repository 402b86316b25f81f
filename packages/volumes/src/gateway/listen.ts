/**
 * Makes a server listen on a TCP address or on a Unix socket, and says how NBD clients reach it.
 */
import { once } from "node:events";
import { lstatSync, rmSync } from "node:fs";
import { connect } from "node:net";
import type { Server } from "node:net";
import { hostname } from "node:os";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { addressText } from "@cfs/rpc";

export type Endpoint = { readonly host: string; readonly port: number } | { readonly path: string };

const pathBytesMax = 107;

export function endpointText(endpoint: Endpoint): string {
  return "path" in endpoint ? endpoint.path : addressText(endpoint);
}

export function isListening(path: string): Promise<boolean> {
  const socket = connect(path);
  return once(socket, "connect")
    .then(
      () => true,
      (reason: unknown) => (reason as NodeJS.ErrnoException).code === "EAGAIN",
    )
    .finally(() => socket.destroy());
}

export async function listen(server: Server, endpoint: Endpoint, logger: Logger): Promise<void> {
  try {
    if ("path" in endpoint) {
      const { path } = endpoint;
      if (Buffer.byteLength(path) > pathBytesMax) throw new Error(`the path of a socket has at most ${pathBytesMax} bytes`);
      // A killed gateway leaves its socket.
      if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true && !(await isListening(path))) rmSync(path);
    }
    await once(server.listen(endpoint), "listening");
  } catch (cause) {
    const { errno = -22, message } = cause as NodeJS.ErrnoException;
    throw CfsError.fromErrno(-errno, `cannot listen on ${endpointText(endpoint)} (${message})`, {
      details: { next: "choose another address or path, or stop the program that uses this one" },
    });
  }
  server.on("error", ({ message }) => logger.warn("a connection was not accepted", { reason: message }));
}

export function nbdUri(endpoint: Endpoint, exportName: string, hasTls = false): string {
  if ("path" in endpoint) return `nbd+unix:///${exportName}?socket=${encodeURIComponent(endpoint.path).replaceAll("%2F", "/")}`;
  const host = ["0.0.0.0", "::"].includes(endpoint.host) ? hostname() : endpoint.host;
  return `${hasTls ? "nbds" : "nbd"}://${addressText({ host, port: endpoint.port })}/${exportName}`;
}
