/**
 * Runs an admin call for a browser. Request and reply pass the codecs of gRPC, so they have the
 * same limits and defaults as there.
 */
import type { IncomingMessage } from "node:http";
import { adminCallNames, adminCalls, adminService } from "@cfs/api";
import type { AdminService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { CallContext, Handlers, UnaryMethod } from "@cfs/rpc";
import { mayCall } from "@cfs/trust";

/** The admin calls that a browser may make. */
export const readMethods: readonly (keyof AdminService)[] = adminCallNames.filter((name) => adminCalls[name].isInDashboard);
export const requestBytesMax: number = 256 << 10;
/** Of all messages of a stream together. */
const replyBytesMax = 8 << 20;

type AnyHandler = (request: unknown, context: CallContext) => Promise<unknown> | AsyncIterable<unknown>;

export async function readJson(request: IncomingMessage): Promise<Readonly<Record<string, unknown>>> {
  // Node reads no more than this length.
  if (!(Number(request.headers["content-length"]) <= requestBytesMax))
    throw new CfsError("INVALID", `a request needs a Content-Length of at most ${requestBytesMax} bytes`);
  const text = Buffer.concat((await request.toArray()) as Buffer[]).toString();
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // The message of the parser would quote the text, which can hold a secret.
    value = null;
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw new CfsError("INVALID", "a request is a JSON object");
  return value as Record<string, unknown>;
}

/** The reply; of a stream, the list of its messages. */
export async function jsonCall(calls: Handlers<AdminService>, asked: string, json: unknown, context: CallContext): Promise<unknown> {
  const name = readMethods.find((known) => known === asked);
  if (name === undefined) throw new CfsError("NOT_FOUND", "the dashboard has no such call; it only reads");
  const { path, request, reply } = adminService[name] as Omit<UnaryMethod<unknown, unknown>, "kind">;
  if (context.identity !== null && !mayCall(context.identity, adminCalls[name]))
    throw new CfsError("NOT_PERMITTED", `you may not call ${path}`);
  const result = (calls[name] as AnyHandler)(request.decode(request.encode(json)), context);
  if (!(Symbol.asyncIterator in result)) return reply.decode(reply.encode(await result));
  const messages: unknown[] = [];
  let sizeBytes = 0;
  for await (const message of result) {
    const bytes = reply.encode(message);
    sizeBytes += bytes.length;
    if (sizeBytes > replyBytesMax)
      throw new CfsError("INVALID", `the answer has more than ${replyBytesMax >> 20} MiB`, { details: { next: "ask for less" } });
    messages.push(reply.decode(bytes));
  }
  return messages;
}
