/**
 * Cuts a page from the list of mounts. Pure.
 *
 * The coordinator does this first, so 10,000 mounts do not travel between servers. That is right
 * because each role that may list mounts sees all of them. Roles differ only in the waits.
 */
import type { Client, ClientListReply, ClientListRequest } from "@cfs/api";
import { cacheTroubleOf, hitPercentOf, mountStateOf, mountTroubleOf } from "@cfs/api/mount-states";
import { pageOf } from "@cfs/core/paging";
import type { ListRules } from "@cfs/core/paging";

const nameOf = ({ host, mountpoint }: Client): string => `${host}:${mountpoint}`;

const mounts: ListRules<Client> = {
  textOf: (one) => `${nameOf(one)} ${mountStateOf(one)} ${one.version} ${one.peer} ${one.clientId.slice(0, 8)}`,
  keyOf: (one) => [-mountTroubleOf(one), nameOf(one), one.clientId],
  orders: {
    name: nameOf,
    state: mountTroubleOf,
    // The key of a cursor must not grow with the time, as `connectedMs` does.
    since: ({ sinceUptimeMs, connectedMs }) => (sinceUptimeMs === undefined ? connectedMs : -sinceUptimeMs),
    leases: ({ leases }) => leases,
    release: ({ version }) => version,
  },
};

const caches: ListRules<Client> = {
  textOf: (one) => `${nameOf(one)} ${one.cache ? ["works", "damaged", "in trouble"][cacheTroubleOf(one.cache)] : ""}`,
  keyOf: (one) => [one.cache ? -cacheTroubleOf(one.cache) : 0, nameOf(one), one.clientId],
  orders: {
    name: nameOf,
    state: ({ cache }) => (cache ? cacheTroubleOf(cache) : 0),
    hits: ({ cache }) => (cache ? hitPercentOf(cache) : 0),
    served: ({ cache }) => cache?.hitBytes ?? 0,
    used: ({ cache }) => cache?.usedBytes ?? 0,
    size: ({ cache }) => cache?.sizeBytes ?? 0,
    pinned: ({ cache }) => cache?.pinnedBytes ?? 0,
    evictions: ({ cache }) => cache?.evictionCount ?? 0,
  },
};

/** `reply` is as the caller may see it. It is whole, or a page that the coordinator has cut. */
export function mountPage(reply: ClientListReply, { page: query, tenantId, withCache }: ClientListRequest): ClientListReply {
  const named = new Set(reply.waits.flatMap(({ waiter, holders }) => [waiter, ...holders]));
  const isNamed = ({ clientId }: Client): boolean => named.has(clientId);
  if (reply.page) return { ...reply, waitClients: reply.waitClients.filter(isNamed) };
  const chosen = reply.clients.filter(
    (one) => (withCache !== true || one.cache) && (tenantId === undefined || (one.tenantId ?? "") === tenantId),
  );
  if (!query) return { ...reply, clients: chosen };
  const { rows, page } = pageOf(chosen, withCache === true ? caches : mounts, query);
  return { ...reply, clients: rows, page, waitClients: reply.clients.filter(isNamed) };
}
