/**
 * Writes each admin call that changes the cluster to the audit log: once before it begins, and once
 * with its result. So a call that ends the server has a line too.
 *
 * The node that was asked names the administrator. The coordinator names that node. The
 * history of events hears of the same calls, once each, when they have succeeded.
 */
import type { AdminService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import type { AuditLog } from "./audit-log.ts";
import { peerName } from "./cluster-trust.ts";

const objectCharsMax = 500;
const withoutKey = (name: string, value: unknown): unknown => (name === "key" ? "[redacted]" : value);

export interface Action {
  readonly who: string;
  readonly did: string;
  readonly request: unknown;
  /** The last one of a stream. */
  readonly reply: unknown;
}

export interface Witnesses {
  /** Null without certificates. */
  readonly audit: Pick<AuditLog, "write"> | null;
  readonly onAction: (action: Action) => void;
}

/** What turns a handler into one that is audited. */
function wrappersOf({ audit, onAction }: Witnesses) {
  const writerOf = (did: string, request: unknown, { identity, peer, isForwarded }: CallContext) => {
    const who = identity === null ? peer : `${peerName(identity)} at ${peer}`;
    return async (result: string, reply?: unknown): Promise<void> => {
      if (!isForwarded && result === (did === "shut down" ? "begun" : "ok")) onAction({ who, did, request, reply });
      await audit?.write({ who, did, object: JSON.stringify(request, withoutKey).slice(0, objectCharsMax), result });
    };
  };
  const unary = <Request, Reply>(did: string, call: (request: Request, context: CallContext) => Promise<Reply>) =>
    async function (request: Request, context: CallContext): Promise<Reply> {
      const write = writerOf(did, request, context);
      await write("begun");
      try {
        const reply = await call(request, context);
        await write("ok", reply);
        return reply;
      } catch (reason) {
        await write(CfsError.from(reason).message);
        throw reason;
      }
    };
  const stream = <Request, Reply>(did: string, call: (request: Request, context: CallContext) => AsyncIterable<Reply>) =>
    async function* (request: Request, context: CallContext): AsyncGenerator<Reply, void, void> {
      const write = writerOf(did, request, context);
      let result = "stopped";
      let last: Reply | undefined;
      await write("begun");
      try {
        for await (last of call(request, context)) yield last;
        result = "ok";
      } finally {
        await write(result, last);
      }
    };
  return { writerOf, unary, stream };
}

export function auditedCalls(calls: Handlers<AdminService>, witnesses: Witnesses): Handlers<AdminService> {
  const { writerOf, unary, stream } = wrappersOf(witnesses);
  return {
    ...calls,
    driveAdd: unary("add drive", calls.driveAdd),
    driveRemove: unary("remove drive", calls.driveRemove),
    driveReplace: unary("replace drive", calls.driveReplace),
    encryptionRotate: unary("rotate drive key", calls.encryptionRotate),
    encryptionConvert: stream("encrypt drives", calls.encryptionConvert),
    clientEvict: unary("evict client", calls.clientEvict),
    rateSet: unary("set rate", calls.rateSet),
    nodeDrain: unary("drain node", calls.nodeDrain),
    maintenanceStart: unary("start maintenance", calls.maintenanceStart),
    maintenanceStop: unary("stop maintenance", calls.maintenanceStop),
    nodeRemove: unary("remove node", calls.nodeRemove),
    workerStart: unary("start worker", calls.workerStart),
    rebalance: unary("rebalance", calls.rebalance),
    // The server stops a moment after this call, so nothing may delay its answer.
    shutdown: (request, context) => writerOf("shut down", request, context)("begun").then(() => calls.shutdown(request, context)),
    feedSet: unary("set feed", calls.feedSet),
    webhookAdd: unary("add webhook", calls.webhookAdd),
    webhookRemove: unary("remove webhook", calls.webhookRemove),
    siteToken: unary("create site token", calls.siteToken),
    siteAdd: unary("add site", calls.siteAdd),
    siteSet: unary("set site", calls.siteSet),
    sitePromote: unary("promote site", calls.sitePromote),
    siteRotate: unary("rotate site keys", calls.siteRotate),
    siteRemove: unary("remove site", calls.siteRemove),
    siteResolve: unary("resolve conflict", calls.siteResolve),
    sitePause: unary("pause site", calls.sitePause),
    siteResume: unary("resume site", calls.siteResume),
    trashSet: unary("set trash", calls.trashSet),
    quotaSet: unary("set quota", calls.quotaSet),
    quotaRemove: unary("remove quota", calls.quotaRemove),
    tenantCreate: unary("create tenant", calls.tenantCreate),
    tenantSet: unary("set tenant", calls.tenantSet),
    tenantRemove: unary("remove tenant", calls.tenantRemove),
    keyCreate: unary("create access key", calls.keyCreate),
    keyRevoke: unary("revoke access key", calls.keyRevoke),
    retentionSet: unary("set retention", calls.retentionSet),
    retentionHold: unary("set legal hold", calls.retentionHold),
    retentionRelease: unary("release legal hold", calls.retentionRelease),
    retentionRemove: unary("remove retention default", calls.retentionRemove),
    reduceSet: unary("set reduction", calls.reduceSet),
    cacheSet: unary("set cache", calls.cacheSet),
    cacheRemove: unary("remove cache", calls.cacheRemove),
    snapshotCreate: unary("create snapshot", calls.snapshotCreate),
    snapshotDelete: unary("delete snapshot", calls.snapshotDelete),
    snapshotRestoreSettings: unary("restore settings", calls.snapshotRestoreSettings),
    scheduleSet: unary("set schedule", calls.scheduleSet),
    scheduleRemove: unary("remove schedule", calls.scheduleRemove),
    indexReset: unary("reset index", calls.indexReset),
    tierSet: unary("set tier", calls.tierSet),
    tierRemove: stream("remove tier", calls.tierRemove),
    scrub: stream("scrub", calls.scrub),
    fsck: stream("fsck", calls.fsck),
  };
}
