/** The service Trust on the port of a server, which may have no certificates. */
import { trustService } from "@cfs/api";
import type { TrustService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { serveUnary } from "@cfs/rpc";
import type { Handlers, Route } from "@cfs/rpc";
import { trustHandlers } from "./trust-handlers.ts";
import type { TrustHandlerParts } from "./trust-handlers.ts";

/** Clients of earlier releases tell such a server by the code NOT_IMPLEMENTED. */
export function noCertificates(code: "NOT_IMPLEMENTED" | "NOT_SUPPORTED"): CfsError {
  const next = "to get them, stop it, and start it once with cfs server init and the same --data; its files stay";
  return new CfsError(code, "this server has no certificates, and so no audit log, tokens or logins", { details: { next } });
}

export function trustRoutes(clock: Clock, trust: TrustHandlerParts["trust"] | null, mounts: TrustHandlerParts["mounts"]): Route[] {
  if (trust !== null) return serveUnary({ clock }, trustService, trustHandlers({ trust, mounts }));
  const refuse = (): never => {
    throw noCertificates("NOT_IMPLEMENTED");
  };
  const refusals = Object.fromEntries(Object.keys(trustService).map((name) => [name, refuse]));
  return serveUnary({ clock }, trustService, refusals as Record<keyof TrustService, typeof refuse> satisfies Handlers<TrustService>);
}
