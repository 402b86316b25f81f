/**
 * The verbs as NATS requests, and the events on the subject `ebs.events`.
 *
 * Gateways are one queue group, so one of them answers each request. The connection comes back by
 * itself after the NATS server was away.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import type { VolumeEvent, VolumeEvents } from "../volume-events.ts";
import type { HiveSubject } from "./hive-api.ts";
import { failureOf, parseRequest } from "./verbs.ts";
import type { CallVerb, Verb, VerbRequest } from "./verbs.ts";

export interface NatsParts {
  readonly call: CallVerb;
  readonly events: VolumeEvents;
  readonly logger: Logger;
  readonly hive: ReadonlyMap<string, HiveSubject>;
}

const verbBySubject: Readonly<Record<string, Verb>> = {
  "ebs.createvolume": "create",
  "ebs.deletevolume": "delete",
  "ebs.attachvolume": "attach",
  "ebs.detachvolume": "detach",
  "ebs.describevolumes": "list",
  "ebs.mount": "mount",
  "ebs.unmount": "unmount",
};
const runningMax = 1024;

async function connectTo(text: string): Promise<NatsConnection> {
  const url = URL.parse(text.includes("://") ? text : `nats://${text}`);
  if (url === null || !["nats:", "tls:"].includes(url.protocol))
    throw new CfsError("INVALID", "the address of NATS is not valid; expected nats://HOST:PORT or tls://HOST:PORT");
  const { connect } = await import("@nats-io/transport-node");
  try {
    const [user, pass] = [decodeURIComponent(url.username), decodeURIComponent(url.password)];
    const login = pass !== "" ? { user, pass } : user !== "" ? { token: user } : {};
    const retry = { maxReconnectAttempts: -1, ignoreAuthErrorAbort: true };
    return await connect({
      servers: url.host,
      name: "cfs gateway nbd",
      ...retry,
      ...login,
      ...(url.protocol === "tls:" ? { tls: {} } : {}),
    });
  } catch (cause) {
    const { message } = cause as Error;
    const next = /certificate|altnames/.test(message)
      ? "use a host name that its certificate has; for a private authority, set NODE_EXTRA_CA_CERTS=FILE"
      : "check the address and the password in --nats";
    throw new CfsError("UNREACHABLE", `cannot connect to NATS at ${url.host}: ${message}`, { details: { next } });
  }
}

/** A reply that is too large would be dropped, and its caller would wait. */
export function replyOf(result: unknown, bytesMax: number = Number.POSITIVE_INFINITY): string {
  const text = JSON.stringify(result);
  if (Buffer.byteLength(text) <= bytesMax) return text;
  const details = { next: "name one volume, use the HTTP API, or raise max_payload of NATS" };
  return JSON.stringify(failureOf(new CfsError("TOO_BIG", `the reply has more than ${bytesMax} bytes`, { details })));
}

export async function serveNats({ call, events, logger, hive }: NatsParts, url: string): Promise<AsyncDisposable> {
  const connection = await connectTo(url);
  const running = new Set<Promise<void>>();
  const warn = (reason: unknown): void => logger.warn("a NATS message was not delivered", { reason: CfsError.from(reason).text });
  const requestOf = (message: Msg): VerbRequest => {
    if (running.size >= runningMax) throw new CfsError("AGAIN", "the gateway has too many requests");
    return parseRequest(message.string());
  };
  const resultOf = async (subject: string, message: Msg): Promise<unknown> => {
    const [verb, ofHive] = [verbBySubject[subject], hive.get(subject)];
    if (verb === undefined) return ofHive?.answer(() => requestOf(message));
    // ebs.mount and ebs.unmount have two kinds of callers.
    if (ofHive !== undefined && Object.hasOwn(parseRequest(message.string()), ofHive.field)) return ofHive.answer(() => requestOf(message));
    return call(verb, requestOf(message));
  };
  const answer = (subject: string, message: Msg): void => {
    const work: Promise<void> = resultOf(subject, message)
      .catch(failureOf)
      .then((result) => void message.respond(replyOf(result, connection.info?.max_payload)))
      .catch(warn)
      .finally(() => running.delete(work));
    running.add(work);
  };
  const subscriptions = [...new Set([...Object.keys(verbBySubject), ...hive.keys()])].map((subject) =>
    connection.subscribe(subject, {
      queue: "cfs",
      callback: (error, message) => (error === null ? answer(subject, message) : warn(error)),
    }),
  );
  const publish = (event: VolumeEvent): void => {
    if (!connection.isClosed()) connection.publish("ebs.events", JSON.stringify(event));
  };
  events.listeners.add(publish);
  await connection.flush().catch(warn);
  return {
    async [Symbol.asyncDispose]() {
      for (const subscription of subscriptions) subscription.unsubscribe();
      await Promise.all(running);
      events.listeners.delete(publish);
      await connection.close();
    },
  };
}
