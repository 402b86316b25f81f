/**
 * What smbd, winbindd and net have in their smb.conf on a member of a domain.
 *
 * Invariant: no id depends on the machine or on the order of logins, because Samba allocates none.
 */
import { domainIdLimits } from "@cfs/core";
import type { Membership } from "@cfs/core";
import type { Settings } from "../samba-config.ts";

export function realmSettings({ realm, workgroup, computer }: Pick<Membership, "realm" | "workgroup" | "computer">): Settings {
  return { "server role": "member server", security: "ads", realm, workgroup, "netbios name": computer, "disable netbios": true };
}

export function memberSettings(membership: Membership): Settings {
  const { kind, first, last } = membership.ids;
  const own = `idmap config ${membership.workgroup}`;
  return {
    ...realmSettings(membership),
    [`${own} : backend`]: kind === "rid" ? "rid" : "ad",
    [`${own} : range`]: `${first}-${last}`,
    // No unix_primary_group: smbd would not give that group to new files, but NFS and mounts would.
    ...(kind === "rfc2307" && { [`${own} : unix_nss_info`]: true }),
    // Samba demands a table for all other SIDs. It stays empty.
    "idmap config * : backend": "tdb",
    "idmap config * : range": `${domainIdLimits.last + 1}-${domainIdLimits.last + 2}`,
    "idmap config * : read only": true,
    // This means the BUILTIN groups of the machine. Groups of the domain nest all the same.
    "winbind nested groups": false,
    "allow trusted domains": false,
    "min domain uid": first,
    // Otherwise smbd would change owners as root for Domain Admins.
    "enable privileges": false,
    // winbindd would leave the keytab behind. See machine-password.ts.
    "machine password timeout": 0,
    "winbind cache time": 60,
    "idmap negative cache time": 60,
    "winbind reconnect delay": 5,
    "winbind max clients": 8_192,
    "template shell": "/bin/bash",
  };
}
