/** The definitions of the calls about the login provider, people, and short S3 keys. */
import type { TrustService } from "../generated/messages.ts";
import { quickMs } from "./definition.ts";
import type { Calls } from "./definition.ts";

type Name = Extract<keyof TrustService, `${"login" | "person" | "keyRule"}${string}` | "logout" | "keyAssume">;

export const loginCalls: Pick<Calls<TrustService>, Name> = {
  loginProviderSet: { role: "admin" },
  loginProviderShow: { role: "admin", isInDashboard: true, timeoutMs: quickMs },
  loginProviderRemove: { role: "admin" },
  loginBegin: { role: "anyone" },
  loginFinish: { role: "anyone" },
  logout: { role: "renewal", timeoutMs: quickMs },
  personList: { role: "admin", isInDashboard: true, timeoutMs: quickMs },
  personRevoke: { role: "admin", isInDashboard: true },
  personAllow: { role: "admin" },
  keyRuleSet: { role: "admin" },
  keyRuleList: { role: "admin", timeoutMs: quickMs },
  keyRuleRemove: { role: "admin" },
  keyAssume: { role: "root", isOpenToTenants: true },
};
