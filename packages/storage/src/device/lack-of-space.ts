/** A full drive has not failed. A quota that is used up is the same for its user. */
import { CfsError } from "@cfs/core";

export function lacksSpace(reason: unknown): boolean {
  const { code } = CfsError.from(reason);
  return code === "NO_SPACE" || code === "QUOTA";
}
