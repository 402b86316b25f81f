import { adminCalls } from "@cfs/api";
import type { Client, ClientListReply, ClientListRequest, Wait } from "@cfs/api";
import { firstPage } from "@cfs/core/paging";
import type { PageQuery } from "@cfs/core/paging";
import { expect, test } from "vitest";
import { mountPage } from "./mount-page.ts";
import { withPagedReplies } from "./paged-replies.ts";

const cache = { sizeBytes: 9, usedBytes: 1, pinnedBytes: 0, hitBytes: 0, missBytes: 0, damagedCount: 0 };

/** Mount N has begun at second N. One in 100 has a cache, and one in 1,000 a tenant. */
function wholeList(uptimeMs = 10_000_000): ClientListReply {
  const clients = Array.from({ length: 10_000 }, (_, at): Client => ({
    clientId: `id-${at}`,
    host: `host-${at}`,
    mountpoint: "/mnt",
    peer: "",
    certificate: "",
    version: "",
    leases: 0,
    detours: [],
    isConnected: at !== 7_000,
    isSuspended: at === 7_000,
    connectedMs: uptimeMs - 1_000 * at,
    sinceUptimeMs: 1_000 * at,
    tenantId: at % 1_000 === 1 ? "t" : "",
    cache: at % 100 === 0 ? { ...cache, evictionCount: at, hasTrouble: at === 500 } : null,
  }));
  const waitOf = (at: number, path: string): Wait => ({ waiter: `id-${at}`, holders: [`id-${at + 1}`], path }) as unknown as Wait;
  return { clients, waits: [waitOf(50, "/own/file"), waitOf(60, "/secret")], waitClients: [] };
}

const ask = (fields: Partial<PageQuery> = {}): ClientListRequest => ({ page: { ...firstPage, limit: 2, ...fields } });
const numbersOf = (clients: readonly Client[]): number[] => clients.map(({ clientId }) => Number(clientId.slice(3)));

test.each<[string, ClientListRequest, number[], number]>([
  ["trouble comes first", ask(), [7_000, 0], 10_000],
  ["a search covers the whole list", ask({ search: "HOST-999 connected" }), [999, 9_990], 11],
  ["the newest come first", ask({ order: "since" }), [9_999, 9_998], 10_000],
  ["caches in trouble come first", { ...ask(), withCache: true }, [500, 0], 100],
  ["caches have their own orders", { ...ask({ order: "-evictions" }), withCache: true }, [9_900, 9_800], 100],
  ["a tenant has its own", { ...ask(), tenantId: "t" }, [1, 1_001], 10],
])("of 10,000 mounts, %s", async (_, request, numbers, matchCount) => {
  const { clientList } = withPagedReplies({ clientList: async () => wholeList() } as never);
  const { clients, page } = await clientList(request, {} as never);
  expect([numbersOf(clients), page?.matchCount]).toEqual([numbers, matchCount]);
});

test("a request without a page gets all mounts", () => {
  expect(mountPage(wholeList(), {})).toEqual(wholeList());
});

test("a page in the order of age keeps its rows while time passes", () => {
  const after = mountPage(wholeList(), ask({ order: "-since" })).page?.next ?? "";
  expect(numbersOf(mountPage(wholeList(10_060_000), ask({ order: "-since", after })).clients)).toEqual([2, 3]);
});

test("each role gets the page of the coordinator, and the names for its own waits only", async () => {
  const cut = mountPage(wholeList(), ask({ search: "host-77" }));
  expect(numbersOf(cut.waitClients)).toEqual([50, 51, 60, 61]);
  const { viewed, managed } = adminCalls.clientList;
  const scope = { has: (path: string): boolean => path.startsWith("/own") };
  const ofManager = (await managed?.shown?.(cut, scope as never)) as ClientListReply;
  expect(mountPage(ofManager, ask())).toEqual({ ...cut, waits: cut.waits.slice(0, 1), waitClients: cut.waitClients.slice(0, 2) });
  expect(viewed?.(cut)).toMatchObject({ clients: cut.clients, page: cut.page });
  expect(mountPage(wholeList(), ask({ search: "secret" })).page?.matchCount).toBe(0);
  expect(managed?.by).not.toContain("tenant-admin");
});
