/** The version of cfs. Its one source is the package.json at the root of the checkout. */
import { readFileSync } from "node:fs";

export function ownVersion(): string {
  const manifest = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8")) as { readonly version: string };
  return manifest.version;
}
