/** Times in milliseconds since 1970, as rules, locks and signatures count them. */
import type { Time } from "@cfs/vfs";

export const dayMs = 86_400_000;

export function msOf({ sec, nsec }: Time): number {
  return sec * 1000 + Math.floor(nsec / 1e6);
}
