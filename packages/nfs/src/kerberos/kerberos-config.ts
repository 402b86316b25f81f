/** The Kerberos part of a configuration. The start checks it, so that no client meets a typo. */
import { CfsError, readMembership } from "@cfs/core";
import { accountIds, Keytab } from "@cfs/native";

export interface KerberosConfig {
  readonly keytab: string;
  /** The name of a user, or UID:GID, by principal. */
  readonly users: Readonly<Record<string, string>>;
}

export function openKeytab({ keytab }: KerberosConfig): Keytab {
  return new Keytab(keytab, "nfs");
}

export async function checkKerberos(config: KerberosConfig | undefined): Promise<void> {
  if (config === undefined) return;
  openKeytab(config);
  readMembership();
  for (const [principal, user] of Object.entries(config.users)) {
    if (user.includes(":") || (await accountIds("user", user)).length > 0) continue;
    const next = "name a user that `getent passwd` finds, or give UID:GID";
    throw new CfsError("NOT_FOUND", `${principal} is to be the user ${user}, whom this machine does not know`, { details: { next } });
  }
}
