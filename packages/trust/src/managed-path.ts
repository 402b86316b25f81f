/**
 * The grant `manage:PATH`: some admin calls, strictly below one directory.
 *
 * Texts decide. That is enough, because the server follows no symbolic link in the path of a call.
 */
import { CfsError } from "@cfs/core";

const prefix = "manage:";
const pathCharsMax = 200;

/** The path stands in the URI of a certificate, so it has few kinds of characters. */
export function isManageGrant(grant: string): boolean {
  const path = grant.slice(prefix.length);
  return grant.startsWith(prefix) && path.length <= pathCharsMax && /^(?:\/[\w.-]+)+$/.test(path) && isBelow(path, "/");
}

/** Null without such a grant. */
export function managedPathOf(grants: readonly string[]): string | null {
  return grants.find(isManageGrant)?.slice(prefix.length) ?? null;
}

/** False for any path that has another spelling: some calls read `\x2e` as a dot. */
export function isBelow(path: string, directory: string): boolean {
  const start = directory === "/" ? directory : `${directory}/`;
  const names = path.slice(start.length).replace(/\/$/, "").split("/");
  return path.startsWith(start) && names.every((name) => !["", ".", ".."].includes(name) && !name.includes("\\"));
}

export function notManaged(what: string, directory: string): CfsError {
  return new CfsError("NOT_PERMITTED", `this machine manages only what is below ${directory}, and not ${what}`, {
    details: { next: 'name a path below it, without ".", ".." and backslashes; or ask an administrator' },
  });
}
