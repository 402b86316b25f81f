/** The client of a service: one function for each call, with the deadline of its definition. */
import type { Method, ServerStreamMethod, UnaryClient, UnaryMethod } from "@cfs/rpc";
import { slowMs } from "./definition.ts";
import type { Calls } from "./definition.ts";

/** A request without fields for commands is left out. */
export type ServiceClient<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends Method<infer Kind, infer Request, infer Reply>
    ? (
        request: keyof Request extends "isPoll" | "page" ? Request | void : Request,
      ) => Kind extends "unary" ? Promise<Reply> : AsyncGenerator<Reply, void, void>
    : never;
};

/** `signal` cancels the calls at the server. */
export function serviceClient<Service extends object>(
  { client, signal }: { readonly client: Pick<UnaryClient, "call" | "stream">; readonly signal: AbortSignal },
  service: Service,
  calls: Calls<NoInfer<Service>>,
): ServiceClient<Service> {
  const call = (name: keyof Service, request: unknown = {}): unknown => {
    const method = service[name] as UnaryMethod<unknown, unknown> | ServerStreamMethod<unknown, unknown>;
    if (method.kind !== "unary") return client.stream(method, request, { timeoutMs: Number.POSITIVE_INFINITY, signal });
    const { timeoutMs = slowMs } = calls[name];
    return client.call(method, request, { timeoutMs: typeof timeoutMs === "number" ? timeoutMs : timeoutMs(request as never), signal });
  };
  const names = Object.keys(service) as (keyof Service)[];
  return Object.fromEntries(names.map((name) => [name, (request: unknown) => call(name, request)])) as ServiceClient<Service>;
}
