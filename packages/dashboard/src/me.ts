/** Who has signed in. The page hides what that role cannot do, and the servers refuse it. */
import type { AdminService, TenantListReply, TrustService } from "@cfs/api";
import type { MeReply } from "@cfs/server";
import { post, usePoll } from "./api.ts";

export type CallName = keyof AdminService | keyof TrustService;

/** Only the coordinator knows where the directory of a tenant is after a rename. */
async function askMe(signal: AbortSignal): Promise<MeReply> {
  const me = await post<MeReply>("me", {}, { signal });
  if (me.tenant === null) return me;
  const listed = await post<TenantListReply>("tenantList", {}, { signal }).catch(() => null);
  return { ...me, tenant: listed?.tenants[0] ?? me.tenant };
}

export function useMe(): MeReply | undefined {
  // No page is shown before the first answer.
  return usePoll(["me"], askMe, { everyMs: (me) => (me === undefined ? 2_000 : 60_000) }).data;
}

export function useMay(call: CallName): boolean {
  return useMe()?.calls.includes(call) ?? false;
}
