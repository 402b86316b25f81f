/**
 * Runs an admin call for a browser. Request and reply pass the codecs of gRPC, so they have the
 * same limits and defaults as there.
 *
 * Invariant: a change that has begun goes on when its browser is gone.
 */
import type { IncomingMessage } from "node:http";
import { adminCalls, adminService, mustBeRequestOf, slowMs, trustCalls, trustService } from "@cfs/api";
import type { AdminService, TrustService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { CallContext, Handlers, UnaryMethod } from "@cfs/rpc";
import { mayCall } from "@cfs/trust";
import { callRefusal } from "../trust/call-refusal.ts";
import { peerName } from "../trust/cluster-trust.ts";
import type { LinkParts } from "./links.ts";
import { noCertificates } from "../trust/trust-routes.ts";

export interface JsonCallParts extends Pick<LinkParts, "clock" | "trust"> {
  readonly logger: Logger;
  readonly calls: Handlers<AdminService>;
  /** Missing without certificates. */
  readonly trustCalls?: Handlers<TrustService> | undefined;
}

type CallName = keyof AdminService | keyof TrustService;

const definitions = { ...trustCalls, ...adminCalls };
const methods = { ...trustService, ...adminService };

/** The calls that a browser may make. */
export const browserCalls: readonly CallName[] = (Object.keys(definitions) as CallName[]).filter((name) => definitions[name].isInDashboard);
export const requestBytesMax: number = 256 << 10;
/** Of all messages of a stream together. */
const replyBytesMax = 8 << 20;

type AnyMethod = Omit<UnaryMethod<unknown, unknown>, "kind">;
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

function handlerOf(parts: JsonCallParts, name: CallName): AnyHandler {
  if (name in adminService) return parts.calls[name as keyof AdminService] as AnyHandler;
  if (parts.trustCalls !== undefined) return parts.trustCalls[name as keyof TrustService] as AnyHandler;
  throw noCertificates("NOT_SUPPORTED");
}

/** An older coordinator refuses a method that it does not know, as if this node lacked a right. */
function withReleaseHint(reason: unknown): unknown {
  if (!(reason instanceof CfsError) || reason.code !== "NOT_PERMITTED" || !/\bnode \w+ may not call \S+$/.test(reason.text)) return reason;
  const details = { next: "upgrade all servers first" };
  return new CfsError("NOT_IMPLEMENTED", "the coordinator runs an older release, which does not have this", { cause: reason, details });
}

/** The reply; of a stream, the list of its messages. */
export async function jsonCall(parts: JsonCallParts, asked: string, json: unknown, context: CallContext): Promise<unknown> {
  const name = browserCalls.find((known) => known === asked);
  if (name === undefined) throw new CfsError("NOT_FOUND", "the dashboard has no such call");
  const definition = definitions[name];
  const { path, request: codec, reply } = methods[name] as AnyMethod;
  if (context.identity !== null && !mayCall(context.identity, definition)) {
    const refusal = callRefusal(context.identity, path, definition);
    parts.trust?.check.reject(refusal, {
      who: `${peerName(context.identity)} at ${context.peer}`,
      did: path.slice(path.lastIndexOf(".") + 1),
      object: "dashboard",
    });
    throw refusal;
  }
  mustBeRequestOf(path, json);
  const request = codec.decode(codec.encode(json));
  const { timeoutMs = slowMs } = definition;
  const limitMs = typeof timeoutMs === "number" ? timeoutMs : timeoutMs(request as never);
  const late = new AbortController();
  // A handler need not look at its signal.
  const { promise: timedOut, reject } = Promise.withResolvers<never>();
  const cancel = parts.clock.after(limitMs, () => {
    late.abort(new CfsError("TIMED_OUT", `the servers have not answered within ${Math.round(limitMs / 1000)} s`));
    reject(late.signal.reason);
  });
  const onlyReads = "audit" in definition && definition.audit === null;
  const signal = onlyReads ? AbortSignal.any([context.signal, late.signal]) : late.signal;
  try {
    const result = handlerOf(parts, name)(request, { ...context, signal });
    const isLong = "isJob" in definition && Symbol.asyncIterator in result;
    return await Promise.race([isLong ? begun(parts, name, result) : replyOf(result, reply), timedOut]);
  } catch (reason) {
    throw withReleaseHint(reason);
  } finally {
    cancel();
  }
}

/**
 * A job can take days. Its first message shows that it was not refused, and this server reads the
 * rest in place of the browser. The history of events gets the result.
 */
async function begun({ logger }: JsonCallParts, name: string, job: AsyncIterable<unknown>): Promise<[]> {
  const messages = job[Symbol.asyncIterator]();
  let last = await messages.next();
  const follow = async (): Promise<void> => {
    while (last.done !== true) last = await messages.next();
  };
  follow().catch((reason: unknown) => logger.warn("a job of the dashboard has ended early", { name, reason: CfsError.from(reason).text }));
  return [];
}

async function replyOf(result: ReturnType<AnyHandler>, reply: AnyMethod["reply"]): Promise<unknown> {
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
