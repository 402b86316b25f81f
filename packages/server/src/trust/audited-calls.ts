/**
 * Writes each admin call that changes the cluster to the audit log: once before it begins, and once
 * with its result. So a call that ends the server has a line too.
 *
 * The node that was asked names the administrator. The coordinator names that node. The
 * history of events hears of the same calls, once each, when they have succeeded.
 */
import { adminCallNames, adminCalls, adminService } from "@cfs/api";
import type { AdminService, Audited } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import type { AuditLog } from "./audit-log.ts";
import { peerName } from "./cluster-trust.ts";

const objectCharsMax = 500;
/** USER@ or USER:PASSWORD@. A secret of AWS can have slashes, but a port ends at one. */
const credentials = /(?<=:\/\/)[^\s/:@]*(?::(?!\d+\/)[^\s@]{0,4096})?@/g;
/** The log has a request before any check has refused it, and an error may repeat it. */
const withoutCredentials = (text: string): string => text.replaceAll(credentials, "[redacted]@");

function withoutSecrets(name: string, value: unknown): unknown {
  if (name === "key") return "[redacted]";
  return (name === "url" || name === "endpoint") && typeof value === "string" ? withoutCredentials(value) : value;
}

export interface Action {
  readonly who: string;
  /** Then `who` begins with a name. */
  readonly isPerson?: boolean;
  readonly call: Audited;
  readonly request: unknown;
  /** The last one of a stream. */
  readonly reply: unknown;
}

export interface Witnesses {
  /** Null without certificates. */
  readonly audit: Pick<AuditLog, "write"> | null;
  readonly onAction: (action: Action) => void;
}

type Write = (result: string, reply?: unknown) => Promise<void>;

function writerOf({ audit, onAction }: Witnesses, call: Audited, request: unknown, { identity, peer, isForwarded }: CallContext): Write {
  const who = identity === null ? peer : `${peerName(identity)} at ${peer}`;
  return async (result, reply) => {
    if (!isForwarded && result === (call.endsServer ? "begun" : "ok"))
      onAction({ who, isPerson: identity?.person !== undefined, call, request, reply });
    const object = JSON.stringify(request, withoutSecrets).slice(0, objectCharsMax);
    await audit?.write({ who, did: call.audit, object, result: withoutCredentials(result) });
  };
}

async function auditedUnary(write: Write, run: () => unknown): Promise<unknown> {
  await write("begun");
  try {
    const reply = await run();
    await write("ok", reply);
    return reply;
  } catch (reason) {
    await write(CfsError.from(reason).message);
    throw reason;
  }
}

async function* auditedStream(write: Write, run: () => unknown): AsyncGenerator<unknown, void, void> {
  let result = "stopped";
  let last: unknown;
  await write("begun");
  try {
    for await (last of run() as AsyncIterable<unknown>) yield last;
    result = "ok";
  } finally {
    await write(result, last);
  }
}

export function auditedCalls(handlers: Handlers<AdminService>, witnesses: Witnesses): Handlers<AdminService> {
  const entries = adminCallNames.map((name) => {
    const call = adminCalls[name];
    if (call.audit === null) return [name, handlers[name]];
    const audited = (request: never, context: CallContext): unknown => {
      const write = writerOf(witnesses, call, request, context);
      const run = (): unknown => handlers[name](request, context);
      if (call.endsServer) return write("begun").then(run);
      return adminService[name].kind === "unary" ? auditedUnary(write, run) : auditedStream(write, run);
    };
    return [name, audited];
  });
  return Object.fromEntries(entries) as Handlers<AdminService>;
}
