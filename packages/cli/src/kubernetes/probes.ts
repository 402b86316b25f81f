/**
 * The port at which the kubelet and the other pods ask about a pod, also before its server runs.
 *
 *     /live     200 while the process answers
 *     /ready    200 once the cluster could do without another server
 *     /empty    200 while the drives have never held a file system
 */
import { once } from "node:events";
import { createServer, get } from "node:http";
import type { Server } from "node:http";
import { addressError } from "@cfs/core";
import type { Address } from "@cfs/core";

export interface PodState {
  isReady: boolean;
  isEmpty: boolean;
}

const timeoutMs = 5_000;
const connectionsMax = 256;

export async function serveProbes(address: Address, state: Readonly<PodState>): Promise<Server> {
  const server = createServer({ requestTimeout: timeoutMs, headersTimeout: timeoutMs }, ({ url = "" }, response) => {
    const answers = new Map(Object.entries({ "/live": true, "/ready": state.isReady, "/empty": state.isEmpty }));
    const answer = answers.get(url);
    response.writeHead(answer === undefined ? 404 : answer ? 200 : 503, { connection: "close" }).end();
  });
  server.maxConnections = connectionsMax;
  server.setTimeout(timeoutMs);
  await once(server.listen(address.port, address.host), "listening").catch((reason: unknown) => {
    throw addressError(address, reason as NodeJS.ErrnoException);
  });
  return server;
}

/** False also if the pod does not answer. */
export function saysEmpty({ host, port }: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { host, port, path: "/empty", signal: AbortSignal.timeout(timeoutMs) };
    get(options, (response) => resolve(response.resume().statusCode === 200)).on("error", () => resolve(false));
  });
}
