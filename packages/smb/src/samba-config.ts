/**
 * The smb.conf of a gateway. Source: smb.conf(5), and the manual pages of the modules.
 *
 * Invariant: text of users stays text. smb.conf has no escapes, so what it would read as something
 * else is refused. The path of the shared directory never appears in it.
 */
import { isIPv6 } from "node:net";
import { join } from "node:path";
import { shownText, UsageError } from "@cfs/core";
import type { Address } from "@cfs/core";
import { hostsAllow } from "./hosts-allow.ts";

export type Settings = Readonly<Record<string, string | number | boolean>>;
export type Sections = readonly (readonly [name: string, settings: Settings])[];

export interface ShareRules {
  readonly name: string;
  readonly isReadOnly: boolean;
  /** Addresses and networks beside this machine. Empty for all. */
  readonly allow: readonly string[];
  readonly mustEncrypt: boolean;
  /** Clients may cache files, so they and other front ends can miss each other's writes. */
  readonly hasOplocks: boolean;
}

export interface Served extends ShareRules {
  /** With an address, and no host name. */
  readonly listen: Address;
  readonly mountpoint: string;
  /** The user as whom all clients act. Null lets no guests in. */
  readonly guest: string | null;
  readonly kerberos: { readonly keytab: string; readonly realm: string } | null;
  readonly module: { readonly changesSocket: string } | null;
  readonly isVerbose: boolean;
}

/**
 * Stored ACLs name a user by this SID and `ridOf` the uid, so that they mean the same on each
 * gateway and after the loss of one. Neither may ever change.
 */
export const machineSid = "S-1-5-21-99-102-115";

/** pdbedit first gives a new user a number that counts up from 1000, which must be free. */
export function ridOf(uid: number): number {
  return uid + 1_000_000;
}

/** Each is a process. */
export const connectionsMax = 4_096;
export const stockModules: readonly string[] = ["shadow_copy2", "acl_xattr", "streams_xattr"];
export const ownModule = "cfs-samba-vfs";
export const sambaFolders: Readonly<Record<string, number>> = { private: 0o700, log: 0o700, lock: 0o755, rpc: 0o755 };

export function parseShareName(text: string): string {
  const name = text.trim().normalize();
  const isReserved = /^(?:globals?|homes|printers|print\$|ipc\$|admin\$|\.+)$/i.test(name.replaceAll(" ", ""));
  if (!isReserved && !name.includes("  ") && /^[^\p{C}"/\\[\]:|<>+=;,*?%]{1,80}$/u.test(name)) return name;
  const rule = isReserved
    ? "Samba keeps it for itself"
    : 'such a name has 1 to 80 characters, and none of " / \\ [ ] : | < > + = ; , * ? %';
  throw new UsageError(`"${shownText(text.slice(0, 100))}" cannot name a share; ${rule}`, "choose another one: --name NAME");
}

function valueText(value: Settings[string]): string {
  if (typeof value === "boolean") return value ? "yes" : "no";
  const text = String(value);
  if (!/[\p{Cc}%"\\]|^ | $| {2}/u.test(text)) return text;
  throw new UsageError(`Samba cannot read ${shownText(text)}`, 'choose a name without %, ", \\, control characters and double spaces');
}

export function configText(sections: Sections): string {
  const lines = sections.flatMap(([name, settings]) => [
    `[${name}]`,
    ...Object.entries(settings).map(([key, value]) => `${key} = ${valueText(value)}`),
  ]);
  return `# cfs writes this file at each start.\n${lines.join("\n")}\n`;
}

export function privateSettings(directory: string, stateDirectory: string): Settings {
  return {
    "server role": "standalone server",
    "passdb backend": `tdbsam:${join(stateDirectory, "users.tdb")}`,
    "private dir": join(directory, "private"),
    "binddns dir": join(directory, "private"),
    ...Object.fromEntries(["lock", "state", "cache", "pid"].map((kind) => [`${kind} directory`, join(directory, "lock")])),
    "ncalrpc dir": join(directory, "rpc"),
    "log file": join(directory, "log/samba.log"),
    "usershare max shares": 0,
    "enable core files": false,
  };
}

function interfaceSettings({ host, port }: Address): Settings {
  if (host === "0.0.0.0" || host === "::") return { "smb ports": port };
  // With a mask, Samba also takes an address that no interface lists, such as 127.0.0.2.
  return { "smb ports": port, interfaces: `${host}/${isIPv6(host) ? 64 : 24}`, "bind interfaces only": true };
}

function serverSettings({ listen, allow, guest, kerberos, mustEncrypt, isVerbose }: Served): Settings {
  return {
    ...interfaceSettings(listen),
    "server string": "cfs",
    "server min protocol": "SMB2_10",
    "max smbd processes": connectionsMax,
    "disable netbios": true,
    "multicast dns register": false,
    "host msdfs": false,
    "load printers": false,
    "disable spoolss": true,
    "printcap name": "/dev/null",
    "log level": isVerbose ? "3" : "0 auth_audit:2",
    "invalid users": "root",
    // inotify knows only this mount, and smbd reports its own changes without it.
    "kernel change notify": false,
    ...(allow.length > 0 && !allow.includes("*") && { "hosts allow": hostsAllow(allow) }),
    ...(mustEncrypt && { "server smb encrypt": "required" }),
    ...(guest === null ? { "restrict anonymous": 2 } : { "map to guest": "bad user", "guest account": guest }),
    ...(kerberos !== null && {
      realm: kerberos.realm,
      "kerberos method": "dedicated keytab",
      "dedicated keytab file": kerberos.keytab,
      // Otherwise ada of a trusted realm would be the local user ada.
      "allow trusted domains": false,
    }),
  };
}

function shareSettings({ mountpoint, isReadOnly, guest, hasOplocks, module }: Served): Settings {
  return {
    path: mountpoint,
    "read only": isReadOnly,
    // Otherwise a guest would have the uid of that user, but not the SID that the ACLs name.
    ...(guest !== null && { "guest ok": true, "force user": guest }),
    "vfs objects": [...stockModules, ...(module === null ? [] : [ownModule])].join(" "),
    "shadow:mountpoint": mountpoint,
    // With shadow:snapdirseverywhere, Samba 4.17 silently cuts listings of old folders short.
    "shadow:snapdir": ".snapshots/.by-time",
    "follow symlinks": false,
    "map acl inherit": true,
    "store dos attributes": true,
    // It would make each new file executable.
    "map archive": false,
    // No other front end can break an oplock.
    oplocks: hasOplocks,
    "level2 oplocks": hasOplocks,
    "posix locking": true,
    "strict sync": true,
    ...(module !== null && { "kernel share modes": true, "cfs:changes": module.changesSocket }),
  };
}

export function gatewaySections(own: Settings, served: Served): Sections {
  return [
    ["global", { ...own, ...serverSettings(served) }],
    [served.name, shareSettings(served)],
  ];
}
