/**
 * A tenant names its directory by its path in the file system, or as "/". Its session can resolve
 * only the part below that directory.
 */
import { CfsError, shownText } from "@cfs/core";

/** What a path in this mount lacks to begin at the root of the file system. */
export function tenantPrefix(top: { readonly path: string } | undefined, subdir: string = "/"): string {
  return top === undefined || subdir !== "/" ? "/" : Buffer.from(top.path, "latin1").toString();
}

/** How many names at the start of a path in this mount lead to the directory of the tenant. */
export function tenantDepth(top: { readonly path: string } | undefined, subdir: string = "/"): number {
  if (top === undefined || subdir === "/") return 0;
  const path = Buffer.from(top.path, "latin1").toString();
  if (`${subdir}/`.startsWith(`${path}/`)) return path.split("/").length - 1;
  throw new CfsError("ACCESS_DENIED", `${shownText(subdir)} is outside of ${shownText(path)}, the directory of this machine's tenant`, {
    details: { next: "mount without --subdir" },
  });
}
