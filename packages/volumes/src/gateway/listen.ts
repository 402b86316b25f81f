/**
 * Makes a server listen on a TCP address or on a Unix socket, and says how NBD clients reach it.
 */
import { chmodSync } from "node:fs";
import type { Server } from "node:net";
import { hostname } from "node:os";
import { CfsError, formatAddress } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { listenOn } from "@cfs/rpc";
import type { Endpoint } from "@cfs/rpc";

export type { Endpoint };

export function endpointText(endpoint: Endpoint): string {
  return "path" in endpoint ? endpoint.path : formatAddress(endpoint);
}

export async function listen(server: Server, endpoint: Endpoint, logger: Logger): Promise<void> {
  try {
    await listenOn(server, endpoint);
    // The server checks the user of each connection, and can say why it refuses one.
    if ("path" in endpoint) chmodSync(endpoint.path, 0o666);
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
  return `${hasTls ? "nbds" : "nbd"}://${formatAddress({ host, port: endpoint.port })}/${exportName}`;
}
