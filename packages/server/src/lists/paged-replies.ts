/**
 * Pages the lists that a handler returns whole, on the node that was asked.
 *
 * Invariant: it gets a reply as its caller may see it. So neither a search, nor an order, nor a
 * count tells a viewer a hidden name, or a tenant anything of another one.
 */
import type { AccessKey, AdminService, ClusterEvent, Gateway, PageInfo, SnapshotInfo, Tenant } from "@cfs/api";
import { pageOf } from "@cfs/core/paging";
import type { ListRules, PageQuery } from "@cfs/core/paging";
import type { CallContext, Handlers } from "@cfs/rpc";
import { mountPage } from "./mount-page.ts";

const snapshots: ListRules<SnapshotInfo> = {
  textOf: ({ name, path, isScheduled }) => `${name} ${path} ${isScheduled ? "scheduled" : ""}`,
  keyOf: ({ consistencyPoint, name }) => [-consistencyPoint, name],
  orders: { name: (one) => one.name, path: (one) => one.path, time: (one) => one.timeMs, size: (one) => one.ownBytes },
};

const keys: ListRules<AccessKey> = {
  textOf: ({ accessKey, name, tenant, uid, isReadOnly }) => `${accessKey} ${name} ${tenant} ${uid} ${isReadOnly ? "read" : "write"}`,
  keyOf: ({ tenant, name, accessKey }) => [tenant, name, accessKey],
  orders: { name: (one) => one.name, tenant: (one) => one.tenant, user: (one) => one.uid },
};

const tenants: ListRules<Tenant> = {
  textOf: ({ name, path }) => `${name} ${path}`,
  keyOf: ({ name }) => [name],
  orders: { name: (one) => one.name, path: (one) => one.path, machines: (one) => one.machineCount },
};

const gateways: ListRules<Gateway> = {
  textOf: ({ kind, host, address, serves, state, version }) => [kind, host, address, ...serves, state, version].join(" "),
  keyOf: ({ state, kind, host, address, clientId }) => [Number(state === "connected"), kind, host, address, clientId],
  orders: {
    name: ({ kind, host }) => `${kind} ${host}`,
    state: ({ state }) => state,
    release: ({ version }) => version,
    operations: ({ load }) => load?.operations ?? -1,
    readBytes: ({ load }) => load?.readBytes ?? -1,
    writtenBytes: ({ load }) => load?.writtenBytes ?? -1,
  },
};

const events: ListRules<ClusterEvent> = {
  textOf: ({ text, level }) => (level === "note" ? text : `${text} is:problem`),
  keyOf: ({ timeMs, id }) => [-timeMs, id],
  orders: { time: ({ timeMs }) => timeMs },
};

function paged<
  Field extends string,
  Row,
  Request extends { readonly page?: PageQuery | null },
  Reply extends Record<Field, readonly Row[]>,
>(
  handler: (request: Request, context: CallContext) => Promise<Reply>,
  field: Field,
  rules: ListRules<Row>,
): (request: Request, context: CallContext) => Promise<Reply & { readonly page?: PageInfo }> {
  return async ({ page: query, ...request }, context) => {
    const reply = await handler(request as Request, context);
    if (!query) return reply;
    const { rows, page } = pageOf(reply[field], rules, query);
    return { ...reply, [field]: rows, page };
  };
}

export function withPagedReplies(calls: Handlers<AdminService>): Handlers<AdminService> {
  return {
    ...calls,
    clientList: async (request, context) => mountPage(await calls.clientList(request, context), request),
    snapshotList: paged(calls.snapshotList, "snapshots", snapshots),
    keyList: paged(calls.keyList, "keys", keys),
    tenantList: paged(calls.tenantList, "tenants", tenants),
    gatewayList: paged(calls.gatewayList, "gateways", gateways),
    events: paged(calls.events, "events", events),
  };
}
