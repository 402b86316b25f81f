/**
 * How commands reach a running mount or gateway on their own machine. Gateways speak JSON over
 * HTTP. A mount sends JSON lines, because commands and mounts of different releases must meet.
 *
 * Invariant: only a socket on which nobody listens is replaced. Errors are those of Node, because
 * each caller has its own next step.
 */
import { once } from "node:events";
import { lstatSync, rmSync } from "node:fs";
import { request } from "node:http";
import type { IncomingMessage } from "node:http";
import { connect, Socket } from "node:net";
import type { Server } from "node:net";
import { json } from "node:stream/consumers";

export type Endpoint = { readonly host: string; readonly port: number } | { readonly path: string };

/** Node would cut a longer path, and listen at another place. */
const pathBytesMax = 107;

/** Whether a failure to connect shows that the process has ended, or never ran. */
export function isNobodyThere(reason: unknown): boolean {
  return ["ENOENT", "ECONNREFUSED", "ENOTDIR"].includes((reason as NodeJS.ErrnoException).code ?? "");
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

export async function listenOn(server: Server, endpoint: Endpoint): Promise<void> {
  if ("path" in endpoint) {
    const { path } = endpoint;
    if (Buffer.byteLength(path) > pathBytesMax)
      throw Object.assign(new Error(`the path of a socket has at most ${pathBytesMax} bytes`), { code: "EINVAL", errno: -22 });
    // A killed process leaves its socket.
    if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true && !(await isListening(path))) rmSync(path, { force: true });
  }
  await once(server.listen(endpoint), "listening");
}

/** A GET, or a POST if there is a body. It returns the JSON of the answer, whatever its status. */
export async function askJson(to: Endpoint | Socket, path: string, signal: AbortSignal, body?: object): Promise<unknown> {
  const target = to instanceof Socket ? { createConnection: () => to } : { agent: false, ...("path" in to ? { socketPath: to.path } : to) };
  const sent = request({ ...target, path, signal, method: body === undefined ? "GET" : "POST" });
  const [response] = (await once(sent.end(body === undefined ? undefined : JSON.stringify(body)), "response")) as [IncomingMessage];
  return json(response);
}
