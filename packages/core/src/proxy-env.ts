/**
 * The usual variables of a proxy, in the form that the option `proxyEnv` of Node's agents needs.
 */

/** Null without a proxy. */
export function proxyEnvOf(env: Readonly<Record<string, string | undefined>>): Record<"HTTPS_PROXY" | "NO_PROXY", string> | null {
  const proxy = env["https_proxy"] || env["HTTPS_PROXY"];
  if (!proxy) return null;
  // For other programs a name also covers the names below it. Node needs a dot for that.
  const direct = (env["no_proxy"] || env["NO_PROXY"] || "").split(/[\s,]+/).flatMap((name) => (name === "" ? [] : [name, `.${name}`]));
  return { HTTPS_PROXY: proxy.includes("://") ? proxy : `http://${proxy}`, NO_PROXY: ["localhost", "127.0.0.1", "::1", ...direct].join() };
}
