/**
 * The bytes that a quota counts for an inode (docs/adr/0099-all-counts-for-a-tenant.md).
 *
 * An inode includes some attributes and names, which the quota of inodes limits. So the usual file
 * counts as `du` shows it, and an ACL or the note of a gateway can be set at a full quota.
 * Invariant: `chargedBytes` reads only the inode, so older inodes count as their sums have them.
 */
import { defaultAclName } from "../access/acl.ts";
import type { SetXattr } from "../commands.ts";
import { shownAllocatedBytes } from "../origins/origin-marks.ts";
import { rulesWithFullCharges } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { State } from "../state/state.ts";

const freeXattrBytes = 4096;
/** For the key of an attribute. It also bounds how many values a recount reads. */
const xattrKeyBytes = 32;
const freeNames = 64;
const bytesPerName = 256;
/** A mount may have to fetch each value. With more, it takes the free bytes as used. */
const weighedXattrsMax = 12;

type Values = Pick<State, "xattr">;

function weightOf(name: string, value: Uint8Array | null): number {
  return value === null ? 0 : xattrKeyBytes + name.length + value.length;
}

function storedWeightOf(state: Values, { ino, xattrNames }: Inode, name: string): number {
  return xattrNames.includes(name) ? weightOf(name, state.xattr(ino, name)) : 0;
}

function totalOf(state: Values, { ino, xattrNames }: Inode): number {
  return xattrNames.reduce((sum, name) => sum + weightOf(name, state.xattr(ino, name)), 0);
}

export function chargedBytes(inode: Inode): number {
  const { xattrChargeBytes, kind, nlink } = inode;
  const allocatedBytes = shownAllocatedBytes(inode);
  if (xattrChargeBytes === undefined) return allocatedBytes;
  return allocatedBytes + xattrChargeBytes + (kind === "directory" ? 0 : Math.max(0, nlink - freeNames) * bytesPerName);
}

function isCharging(state: State, { ino }: Inode): boolean {
  return (state.contentOf(ino)?.superblock()?.rulesVersion ?? 1) >= rulesWithFullCharges;
}

function setCharge(inode: Inode, totalBytes: number): void {
  if (totalBytes > freeXattrBytes || inode.xattrChargeBytes !== undefined)
    inode.xattrChargeBytes = Math.max(0, totalBytes - freeXattrBytes);
}

/** Before the attribute changes. The inode has been announced as changing, here and below. */
export function chargeXattr(state: State, inode: Inode, name: string, value: Uint8Array | null): void {
  if (!isCharging(state, inode)) return;
  const { xattrChargeBytes = 0 } = inode;
  const totalBytes = xattrChargeBytes > 0 ? freeXattrBytes + xattrChargeBytes : totalOf(state, inode);
  setCharge(inode, totalBytes - storedWeightOf(state, inode, name) + weightOf(name, value));
}

export function recountXattrs(state: State, inode: Inode): void {
  if (isCharging(state, inode)) setCharge(inode, totalOf(state, inode));
}

export function chargeNames(state: State, inode: Inode): void {
  if (inode.nlink > freeNames && isCharging(state, inode)) inode.xattrChargeBytes ??= 0;
}

/** By how much the command raises the charge at most. `inode` null: it is new. */
export function xattrGrowthBytes(state: Values, inode: Inode | null, { name, value }: Pick<SetXattr, "name" | "value">): number {
  if (value === null || inode === null) return Math.max(0, weightOf(name, value) - freeXattrBytes);
  const moreBytes = weightOf(name, value) - storedWeightOf(state, inode, name);
  const mayFit = moreBytes > 0 && inode.xattrNames.length <= weighedXattrsMax;
  return Math.max(0, moreBytes - (mayFit ? Math.max(0, freeXattrBytes - totalOf(state, inode)) : 0));
}

/** What one more name costs. */
export function nameGrowthBytes({ nlink }: Pick<Inode, "nlink">): number {
  return nlink >= freeNames ? bytesPerName : 0;
}

/** What a new inode in the directory costs at most. A directory inherits the default ACL twice. */
export function inheritedBytes(state: Values, directory: Inode, kind: Inode["kind"]): number {
  if (kind === "symlink") return 0;
  return Math.max(0, (kind === "directory" ? 2 : 1) * storedWeightOf(state, directory, defaultAclName) - freeXattrBytes);
}
