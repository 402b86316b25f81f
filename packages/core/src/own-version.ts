/**
 * The version of cfs. Its one source is the package.json at the root of the checkout or package.
 * That is read at the start, because an upgrade replaces it under a running server.
 */
import { readFileSync } from "node:fs";

const manifest = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8")) as {
  readonly version: string;
  readonly gitHead?: string;
};

export function ownVersion(): string {
  return manifest.version;
}

/** The commit from which this package was built. Null in a checkout. */
export function packagedCommit(): string | null {
  return manifest.gitHead ?? null;
}
