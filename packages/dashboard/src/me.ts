/** Who has signed in. The page hides what that role cannot do, and the servers refuse it. */
import type { AdminService, TrustService } from "@cfs/api";
import type { MeReply } from "@cfs/server";
import { post, usePoll } from "./api.ts";

export type CallName = keyof AdminService | keyof TrustService;

export function useMe(): MeReply | undefined {
  return usePoll(["me"], (signal) => post<MeReply>("me", {}, { signal }), { everyMs: 60_000 }).data;
}

export function useMay(call: CallName): boolean {
  return useMe()?.calls.includes(call) ?? false;
}
