/** The way to a store over HTTPS. The SDK reads neither AWS_CA_BUNDLE nor HTTPS_PROXY. */
import { readFileSync } from "node:fs";
import { Agent } from "node:https";
import { createSecureContext, getCACertificates } from "node:tls";
import { CfsError } from "@cfs/core";
import { agentOptions } from "./request-handler.ts";

/** Null where a plain agent will do. */
export function httpsAgentOf(env: NodeJS.ProcessEnv): Agent | null {
  const [bundle, proxy] = [env["AWS_CA_BUNDLE"], env["https_proxy"] || env["HTTPS_PROXY"]];
  if (!bundle && !proxy) return null;
  // For other programs a name also covers the names below it. Node needs a dot for that.
  const direct = (env["no_proxy"] || env["NO_PROXY"] || "").split(/[\s,]+/).flatMap((name) => (name === "" ? [] : [name, `.${name}`]));
  const proxyEnv = {
    HTTPS_PROXY: !proxy || proxy.includes("://") ? proxy : `http://${proxy}`,
    NO_PROXY: ["localhost", "127.0.0.1", "::1", ...direct].join(),
  };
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
