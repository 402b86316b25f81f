/** Sends the reply of a call. The lists of a large cluster are compressed, for slow tunnels. */
import type { ServerResponse } from "node:http";
import { gzipSync } from "node:zlib";

/** Replies with a secret are shorter, so no length tells anything of one. */
const compressedCharsMin = 32 << 10;

export function sendJson(response: ServerResponse, status: number, value: unknown): void {
  const text = JSON.stringify(value);
  const headers = { "content-type": "application/json" };
  const takesGzip = /\bgzip *(,|$)/.test(response.req.headers["accept-encoding"] ?? "");
  if (!takesGzip || text.length < compressedCharsMin) response.writeHead(status, headers).end(text);
  else response.writeHead(status, { ...headers, "content-encoding": "gzip" }).end(gzipSync(text, { level: 1 }));
}
