/** The extended attribute that says whether a file or a tree stays on the drives. */

export const policyName = "user.cfs.tier";
export type TierPolicy = "auto" | "flash" | "s3";

const policies: readonly TierPolicy[] = ["auto", "flash", "s3"];

/** Null when the value names no policy. */
export function policyOf(value: Uint8Array | null): TierPolicy | null {
  const text = value === null ? "" : Buffer.from(value).toString("latin1");
  return policies.find((policy) => policy === text) ?? null;
}
