/** The way to a store over HTTPS. The SDK reads neither AWS_CA_BUNDLE nor HTTPS_PROXY. */
import { readFileSync } from "node:fs";
import { Agent } from "node:https";
import { createSecureContext, getCACertificates } from "node:tls";
import { CfsError, proxyEnvOf } from "@cfs/core";
import { agentOptions } from "./request-handler.ts";

/** Null where a plain agent will do. */
export function httpsAgentOf(env: NodeJS.ProcessEnv): Agent | null {
  const [bundle, proxyEnv] = [env["AWS_CA_BUNDLE"], proxyEnvOf(env) ?? undefined];
  if (!bundle && !proxyEnv) return null;
  try {
    const trust = bundle ? { secureContext: createSecureContext({ ca: [...getCACertificates(), readFileSync(bundle, "utf8")] }) } : {};
    return new Agent({ ...agentOptions, proxyEnv, ...trust });
  } catch (reason) {
    // The message of Node would show the password of the proxy.
    throw new CfsError("INVALID", `AWS_CA_BUNDLE or HTTPS_PROXY cannot be used (${(reason as NodeJS.ErrnoException).code})`, {
      details: { next: "name a readable PEM file, and a proxy as http://HOST:PORT" },
    });
  }
}
