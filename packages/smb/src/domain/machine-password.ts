/**
 * Changes the password of the machine's account, and keeps the keytab of NFS in step with it.
 *
 * Invariants: the keytab is replaced as a whole, and keeps the keys of the password before, for
 * which clients still have tickets. While it may lack the newest keys, the file `behind` exists.
 */
import { chownSync, copyFileSync, existsSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Logger, Membership } from "@cfs/core";
import { Keytab } from "@cfs/native";
import { memberSettings } from "./domain-config.ts";
import {
  flush,
  keytabPath,
  lockAccount,
  mustBeMember,
  privateDirectory,
  renameDurably,
  secretsPath,
  writeMembership,
} from "./domain-state.ts";
import { findController, NetAds } from "./net-ads.ts";

/** As Windows does. */
const passwordAgeMsMax = 30 * 86_400_000;
const behindPath = join(privateDirectory, "behind");

export async function writeKeytab(net: NetAds): Promise<void> {
  const draft = join(privateDirectory, "keytab.new");
  rmSync(draft, { force: true });
  const old = statSync(keytabPath, { throwIfNoEntry: false });
  if (old !== undefined) copyFileSync(keytabPath, draft);
  await net.run(["keytab", "create", "--option=kerberos method=dedicated keytab", `--option=dedicated keytab file=${draft}`], "machine");
  // It throws if net has left the service out.
  void new Keytab(draft, "nfs");
  // It may have been given to the user of an NFS gateway.
  if (old !== undefined) chownSync(draft, old.uid, old.gid);
  renameDurably(draft, keytabPath);
  rmSync(behindPath, { force: true });
}

export function isKeytabBehind(): boolean {
  return existsSync(behindPath) || !existsSync(keytabPath);
}

/** After a change that was cut short it only completes that one. A second would void tickets. */
export async function rotatePassword(): Promise<Membership & { readonly hasChanged: boolean }> {
  using _lock = lockAccount();
  const membership = mustBeMember();
  using net = new NetAds((await findController(membership.realm, membership.computer, "write")).name);
  await net.configure(memberSettings(membership), secretsPath);
  // The other commands do not say why the domain refuses them.
  await net.run(["testjoin"], "machine");
  const hasChanged = !isKeytabBehind();
  if (hasChanged) {
    writeFileSync(behindPath, "");
    flush(privateDirectory);
    await net.run(["changetrustpw"], "machine");
    writeMembership({ ...membership, passwordAtMs: Date.now() });
  }
  await writeKeytab(net);
  return { ...mustBeMember(), hasChanged };
}

export async function rotateIfDue(logger: Logger): Promise<void> {
  if (!isKeytabBehind() && Date.now() - mustBeMember().passwordAtMs < passwordAgeMsMax) return;
  const { hasChanged } = await rotatePassword();
  logger.info(hasChanged ? "the account of this machine has a new password" : "the keytab is complete again", { keytab: keytabPath });
}
