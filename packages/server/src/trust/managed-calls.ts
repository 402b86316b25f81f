/**
 * Applies what the definitions of the admin calls say beyond their role: the requests that need
 * more, what a viewer is shown, and the confinement to one directory. `mayCall` has checked the
 * role.
 */
import { adminCalls, adminService } from "@cfs/api";
import type { AdminCall, AdminService, Managed, Scope } from "@cfs/api";
import { assert, CfsError } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import { isBelow, limitedRoleOf, managedPathOf, needsRole, notManaged, shownClaim } from "@cfs/trust";
import { peerName } from "./cluster-trust.ts";
import type { PeerCheck } from "./peer-check.ts";

/** How one call passes. */
export interface Passage {
  readonly request: object;
  readonly shown?: (reply: unknown) => unknown;
  readonly shownError?: (reason: unknown) => unknown;
}

/** It throws to refuse. Null: the call passes as it is. */
type Gate = (call: AdminCall<object, unknown>, request: object, context: CallContext, name: keyof AdminService) => Promise<Passage> | null;
type AnyHandler = (request: object, context: CallContext) => unknown;

async function passUnary(passage: Promise<Passage>, handler: AnyHandler, context: CallContext): Promise<unknown> {
  const { request, shown, shownError } = await passage;
  try {
    const reply = await handler(request, context);
    return shown === undefined ? reply : await shown(reply);
  } catch (reason) {
    throw (await shownError?.(reason)) ?? reason;
  }
}

export function gatedCalls<Calls extends Partial<Handlers<AdminService>>>(handlers: Calls, gate: Gate): Calls {
  const entries = (Object.entries(handlers) as [keyof AdminService, AnyHandler][]).map(([name, handler]) => {
    const call = adminCalls[name] as AdminCall<object, unknown>;
    const unary: AnyHandler = (request, context) => {
      const passage = gate(call, request, context, name);
      return passage === null ? handler(request, context) : passUnary(passage, handler, context);
    };
    async function* stream(asked: object, context: CallContext): AsyncGenerator<unknown, void, void> {
      const { request, shown, shownError } = (await gate(call, asked, context, name)) ?? { request: asked };
      try {
        for await (const reply of handler(request, context) as AsyncIterable<unknown>) yield shown === undefined ? reply : shown(reply);
      } catch (reason) {
        throw (await shownError?.(reason)) ?? reason;
      }
    }
    return [name, adminService[name].kind === "unary" ? unary : stream];
  });
  return Object.fromEntries(entries) as Calls;
}

export function confined(
  { pathOf, demands, shown }: Managed<object, unknown>,
  request: object,
  scope: Scope,
  refusal: (path: string) => CfsError,
): Passage {
  const outside = [pathOf(request) ?? []].flat().find((path) => !scope.has(path));
  if (outside !== undefined) throw refusal(shownClaim(outside));
  // A handler that is resumed knows its request by the object, so that stays the same.
  return { request: Object.assign(request, demands?.(scope, request)), ...(shown && { shown: (reply) => shown(reply, scope) }) };
}

async function asManager(managed: Managed<object, unknown>, request: object, directory: string): Promise<Passage> {
  const has = (path: string): boolean => isBelow(path, directory);
  const scope: Scope = { path: directory, has, find: async ({ path }) => (has(path) ? path : null), tenant: null };
  return confined(managed, request, scope, (path) => notManaged(path, directory));
}

/** A viewer names no path, so an error has one only if the server has met it on its way. */
function viewedError(reason: unknown): unknown {
  if (!(reason instanceof CfsError) || !/[/"]/.test(reason.text)) return reason;
  return new CfsError(reason.code, "the call has failed, and the reason can name files", { details: { next: "ask an operator" } });
}

async function inRole(
  { needsAdmin, needsOperator, viewed }: AdminCall<object, unknown>,
  request: object,
  role: "viewer" | "operator",
): Promise<Passage> {
  const ofAdmin = needsAdmin?.(request);
  if (ofAdmin) throw needsRole("admin", ofAdmin, role);
  if (role === "operator") return { request };
  const ofOperator = needsOperator?.(request);
  if (ofOperator) throw needsRole("operator", ofOperator, role);
  assert(typeof viewed === "function", "a call that is open to viewers says what they see");
  return { request, shown: viewed, shownError: viewedError };
}

function limitedCalls(handlers: Handlers<AdminService>): Handlers<AdminService> {
  return gatedCalls(handlers, (call, request, { identity }) => {
    const grants = identity?.grants ?? [];
    const role = limitedRoleOf(grants);
    if (role !== null) return role === "tenant-admin" ? null : inRole(call, request, role);
    const directory = grants.includes("admin") ? null : managedPathOf(grants);
    return directory !== null && call.managed?.by.includes("manager") ? asManager(call.managed, request, directory) : null;
  });
}

/** On the node that was asked. The coordinator confines the administrators of tenants. */
export function managedCalls(handlers: Handlers<AdminService>, check?: Pick<PeerCheck, "reject">): Handlers<AdminService> {
  return gatedCalls(limitedCalls(handlers), (call, request, { identity, peer }, name) => {
    // The audit log has the result of such a call already.
    if (identity?.role !== "client" || (call.audit !== null && adminService[name].kind === "unary")) return null;
    const shownError = (reason: unknown): void => {
      if (reason instanceof CfsError && reason.code === "NOT_PERMITTED")
        check?.reject(reason, { who: `${peerName(identity)} at ${peer}`, did: call.audit ?? name, object: "server" });
    };
    return Promise.resolve({ request, shownError });
  });
}
