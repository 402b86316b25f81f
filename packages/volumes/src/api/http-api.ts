/**
 * The verbs over HTTP, for the users of the gateway's machine whom it admits.
 *
 *     POST /v1/VERB          a JSON object in, a JSON object out
 *     GET  /v1/volumes       as list
 *     GET  /v1/volumes/NAME  as describe
 *     GET  /v1/events        server-sent events
 *
 * A web page must not reach it through a browser. So it refuses an Origin, and a foreign Host.
 */
import { createServer } from "node:http";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import type { UserCheck } from "../nbd/user-check.ts";
import type { VolumeEvent, VolumeEvents } from "../volume-events.ts";
import { failureOf, parseRequest } from "./verbs.ts";
import type { CallVerb, Verb } from "./verbs.ts";

const bodyBytesMax = 16 << 10;
const unsentBytesMax = 1 << 20;
const connectionsMax = 1024;
const statusByCode: Partial<Record<ErrorCode, number>> = {
  INVALID: 400,
  ACCESS_DENIED: 403,
  NOT_FOUND: 404,
  EXISTS: 409,
  BUSY: 409,
  NOT_EMPTY: 409,
  QUOTA: 409,
  TOO_BIG: 413,
  AGAIN: 503,
  UNREACHABLE: 503,
  NO_SPACE: 507,
};

async function bodyOf(request: IncomingMessage): Promise<string> {
  let text = "";
  for await (const part of request.setEncoding("utf8").iterator({ destroyOnReturn: false })) {
    text += part as string;
    if (text.length > bodyBytesMax) throw new CfsError("TOO_BIG", `a request has at most ${bodyBytesMax} bytes`);
  }
  return text;
}

function stream({ listeners }: VolumeEvents, response: ServerResponse): void {
  const listener = (event: VolumeEvent): void => {
    if (response.writableLength > unsentBytesMax) response.destroy();
    else response.write(`data: ${JSON.stringify(event)}\n\n`);
  };
  listeners.add(listener);
  response.once("close", () => listeners.delete(listener));
  response.writeHead(200, { "content-type": "text/event-stream", "cache-control": "no-store" }).flushHeaders();
}

function send(response: ServerResponse, status: number, value: unknown): void {
  response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(value)}\n`);
}

async function handle(call: CallVerb, events: VolumeEvents, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method, url = "", headers, socket } = request;
  const isOwnHost = socket.remoteAddress === undefined || /^(localhost|[\d.]+|\[::1\])(:\d+)?$/.test(headers.host ?? "");
  if (headers.origin !== undefined || !isOwnHost) throw new CfsError("ACCESS_DENIED", "the API answers only localhost, and no web pages");
  const [, word, name] = /^\/v1\/([\w-]+)(?:\/([^/]+))?$/.exec(url) ?? [];
  if (method === "GET" && word === "events") return stream(events, response);
  if (method === "GET" && word === "volumes") return send(response, 200, await call(name === undefined ? "list" : "describe", { name }));
  if (method === "POST" && word !== undefined && name === undefined)
    return send(response, 200, await call(word as Verb, parseRequest(await bodyOf(request))));
  throw new CfsError("NOT_FOUND", "the API has POST /v1/VERB, GET /v1/volumes, GET /v1/volumes/NAME and GET /v1/events");
}

/** The caller makes it listen, and closes it. */
export function httpApi(call: CallVerb, events: VolumeEvents, checkUser: UserCheck): Server {
  const refusals = new WeakMap<Socket, CfsError | null>();
  const server = createServer((request, response) => {
    const fail = (reason: unknown): void => {
      const failure = failureOf(reason);
      send(response, statusByCode[failure.error.code] ?? 500, failure);
    };
    const refusal = refusals.get(request.socket);
    if (refusal === null) handle(call, events, request, response).catch(fail);
    else fail(refusal);
  });
  server.on("connection", (socket: Socket) => refusals.set(socket, checkUser(socket)));
  server.maxConnections = connectionsMax;
  return server;
}
