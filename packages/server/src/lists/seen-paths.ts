/**
 * A handler that pages by itself does so before a viewer's reply loses its paths. So it must search
 * and sort by what its caller sees.
 */
import { callingGrants, limitedRoleOf } from "@cfs/trust";
import type { Caller } from "@cfs/trust";

export function seesPaths(caller: Caller): boolean {
  return limitedRoleOf(callingGrants(caller)) !== "viewer";
}
