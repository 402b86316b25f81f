/**
 * The directories of tenants, which an administrator makes.
 *
 * Invariant: the controller makes a volume for a tenant only in the inode that the servers name as
 * its directory, and copies nothing across its border.
 */
import { adminService } from "@cfs/api";
import type { InodeNumber } from "@cfs/core";
import { refusal } from "../status.ts";
import { superuser } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { folderName } from "./layout.ts";
import type { Layout } from "./layout.ts";

/** The path that the servers list is not enough, because a tenant follows a rename. */
export async function tenantDirectory(link: ClusterLink, layout: Layout, name: string): Promise<InodeNumber> {
  const path = layout.base(name);
  const tenant = (await link.admin(adminService.tenantList, {})).tenants.find((one) => one.name === name);
  const ino = await link.find(path);
  if (ino !== null && tenant?.inode === ino) return ino;
  if (tenant === undefined) {
    const commands = `mkdir -p MOUNT${path} && cfs admin tenant create ${name} --path ${path}`;
    throw refusal("INVALID", `no tenant ${name} has the directory ${path}`, `an administrator runs, with a mount at MOUNT: ${commands}`);
  }
  if (tenant.inode === undefined) throw refusal("UNREACHABLE", "a server still runs an older release", "finish the upgrade of all servers");
  const next = `an administrator moves its directory there (it was made as ${tenant.path}), or names another tenant`;
  throw refusal("INVALID", `${path} is not the directory of the tenant ${name}`, next);
}

/** Finds or makes the holder. Whoever owns the directory of the tenant may enter it. */
export async function holderIn(link: ClusterLink, directory: InodeNumber, key: string): Promise<InodeNumber> {
  const { vfs } = link.connected;
  const { uid, gid } = (await vfs.getAttributes(directory)).attributes;
  let at = directory;
  for (const name of [folderName, key]) {
    at = await link.ensure(at, name, 0o700);
    if (uid !== 0 && (await vfs.getAttributes(at)).attributes.uid === 0) await vfs.setAttributes(at, { uid, gid }, superuser);
  }
  return at;
}

export function mustStayWithTenant(source: string, from: string | null, to: string | null): void {
  if (from === to) return;
  const next = `use a StorageClass ${from === null ? "without a tenant" : `with the tenant ${from}`}, or copy the data in a pod`;
  throw refusal(
    "INVALID",
    `${source} belongs to ${from === null ? "no tenant" : `the tenant ${from}`}, and no copy leaves or enters one`,
    next,
  );
}
