/**
 * Confines the admin calls of a machine that has the grant `manage:PATH`, as their definitions say.
 * `mayCall` has refused the calls whose definitions say nothing.
 */
import { adminCallNames, adminCalls, adminService } from "@cfs/api";
import type { AdminService, Managed } from "@cfs/api";
import { assert } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import { isBelow, managedPathOf, notManaged, shownClaim } from "@cfs/trust";

type Unary = (request: object, context: CallContext) => Promise<unknown>;

function confined(call: Unary, { pathOf, demands, shown }: Managed<object, unknown>): Unary {
  return async (request, context) => {
    const grants = context.identity?.grants ?? [];
    const directory = grants.includes("admin") ? null : managedPathOf(grants);
    if (directory === null) return call(request, context);
    const named = pathOf(request);
    if (named !== null && !isBelow(named, directory)) throw notManaged(shownClaim(named), directory);
    const reply = await call({ ...request, ...demands?.(directory) }, context);
    return shown === undefined ? reply : shown(reply, (path) => isBelow(path, directory));
  };
}

export function managedCalls(handlers: Handlers<AdminService>): Handlers<AdminService> {
  const entries = adminCallNames.map((name) => {
    const managed = adminCalls[name].managed as Managed<object, unknown> | undefined;
    if (managed === undefined) return [name, handlers[name]];
    assert(adminService[name].kind === "unary", "only a unary call is open to managers");
    return [name, confined(handlers[name] as Unary, managed)];
  });
  return Object.fromEntries(entries) as Handlers<AdminService>;
}
