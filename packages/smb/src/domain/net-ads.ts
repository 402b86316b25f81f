/**
 * Talks to a domain controller by `net ads`, and says in plain words why that fails.
 *
 * Invariant: a password reaches net only through its standard input, and no ticket reaches a file.
 */
import { Resolver } from "node:dns/promises";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { privateSettings } from "../samba-config.ts";
import type { Settings } from "../samba-config.ts";
import { makeFolder, outputOf, Samba } from "../samba.ts";
import { realmSettings } from "./domain-config.ts";
import { domainRunDirectory } from "./domain-state.ts";

export interface Login {
  readonly user: string;
  readonly password: string;
}

export interface Controller {
  readonly name: string;
  readonly workgroup: string;
  readonly guid: string;
  /** By how much its clock is ahead. */
  readonly clockOffsetSec: number;
}

type Failure = readonly [sign: RegExp, code: ErrorCode, text: string, next: string];

/** The default of Kerberos. */
const clockOffsetSecMax = 300;
/** Of DsGetDcName: without a cache, with LDAP and Kerberos, writable, and by names of DNS. */
const writableFlags = "40021411";
const wrongLogin = /LOGON_FAILURE|logon is invalid|Preauthentication failed|Invalid credentials|not found in Kerberos database/i;
const unreachable: Failure = [
  /No logon servers|NO_LOGON_SERVERS|find the c?ldap server|failed to find DC|Cannot contact any KDC|CLDAP query failed/i,
  "UNREACHABLE",
  "no domain controller answers",
  "check that one runs, and that the ports 88, 135, 389, 445 and 464 are open to it",
];
const failuresOfUsers: readonly Failure[] = [
  [
    /revoked|locked|disabled|expired/i,
    "ACCESS_DENIED",
    "the user is disabled or locked, or its password has expired",
    "name another --user",
  ],
  [wrongLogin, "ACCESS_DENIED", "the domain refuses this user or this password", "check both; --user names the user"],
  [
    /Insufficient|administrator privileges|access.(?:is )?denied/i,
    "ACCESS_DENIED",
    "the user may not manage this computer",
    "name an administrator with --user",
  ],
  [/precreate account in ou/i, "NOT_FOUND", "the domain has no such organizational unit", "write it from the top: --ou Servers/Storage"],
  unreachable,
];
const rejoin = "run cfs gateway smb leave --local, and join again with --reuse-account";
const failuresOfMachines: readonly Failure[] = [
  [wrongLogin, "KEY_REJECTED", "the domain refuses the account of this machine", rejoin],
  [/revoked|disabled/i, "KEY_REJECTED", "the account of this machine is disabled", "enable it in the domain"],
  unreachable,
];

/** With --server, net would follow /etc/krb5.conf, which may name another controller or none. */
function kerberosText(realm: string, server: string | null): string {
  const defaults = `[libdefaults]\ndefault_realm = ${realm}\ndns_lookup_realm = false\nrdns = false\n`;
  return server === null ? defaults : `${defaults}[realms]\n${realm} = {\nkdc = ${server}\nkpasswd_server = ${server}\n}\n`;
}

export class NetAds {
  readonly #scratch: { readonly path: string; remove(): void };
  readonly #samba: Samba;
  readonly #flags: readonly string[];
  readonly #server: string | null;
  readonly #kerberosPath: string;

  /** All calls go to one `server`, because other controllers learn of a change only later. */
  constructor(server: string | null) {
    makeFolder(domainRunDirectory, 0o755);
    this.#scratch = mkdtempDisposableSync(join(domainRunDirectory, "net-"));
    this.#samba = new Samba(this.#scratch.path);
    this.#server = server;
    this.#kerberosPath = join(this.#scratch.path, "krb5.conf");
    this.#flags = server === null ? [] : [`--server=${server}`];
  }

  configure(settings: Settings, secrets?: string): Promise<void> {
    const { path } = this.#scratch;
    writeFileSync(this.#kerberosPath, kerberosText(String(settings["realm"]), this.#server));
    return this.#samba.configure([["global", { ...privateSettings(path, path), ...settings }]], secrets);
  }

  async run(words: readonly string[], who: Login | "machine" | "nobody"): Promise<string> {
    const isUser = typeof who === "object";
    const flag = isUser ? `--user=${who.user}` : { machine: "--machine-pass", nobody: "--no-pass" }[who];
    const env = {
      LC_ALL: "C.UTF-8",
      LANGUAGE: "C",
      SAMBA_DEPRECATED_SUPPRESS: "1",
      KRB5_CONFIG: this.#kerberosPath,
      KRB5CCNAME: "MEMORY:cfs",
      ...(isUser && { PASSWD_FD: "0", PASSWD_FILE: undefined }),
    };
    try {
      // A search says only in its log why it fails. With --log-basename, that would be a file.
      const args = [this.#samba.configFlag, `--debuglevel=${words[0] === "search" ? 1 : 0}`, "ads", ...words, ...this.#flags, flag];
      return await outputOf("net", args, isUser ? `${who.password}\n` : "", env);
    } catch (cause) {
      const said = CfsError.from(cause).text;
      const known = (isUser ? failuresOfUsers : failuresOfMachines).find(([sign]) => sign.test(said));
      const [, code = "IO", text = said, next = "see the log of the domain controller"] = known ?? [];
      throw new CfsError(code, text, { cause, details: { next } });
    }
  }

  /** Looks in the site of this machine first, and then in the whole domain. */
  async locateWritable(realm: string): Promise<string | null> {
    const text = await this.#samba.run("net", ["lookup", "dsgetdcname", realm, writableFlags]).catch(() => "");
    return /dc_unc\s*: '\\*(\w[\w.-]*)'/.exec(text)?.[1] ?? null;
  }

  [Symbol.dispose](): void {
    this.#scratch.remove();
  }
}

export function newResolver(): Resolver {
  return new Resolver({ timeout: 3_000, tries: 2 });
}

async function checkDns(realm: string): Promise<void> {
  const record = `_ldap._tcp.dc._msdcs.${realm.toLowerCase()}`;
  const resolver = newResolver();
  await resolver.resolveSrv(record).catch((cause: unknown) => {
    const { code } = cause as NodeJS.ErrnoException;
    // Node cannot read the SRV records of Samba's DNS server. net can.
    if (code === "EBADRESP") return;
    const answer = `${code} for ${record} from ${resolver.getServers().join(", ")}`;
    const next = "check the name, and that /etc/resolv.conf names a running DNS server of the domain";
    throw new CfsError("UNREACHABLE", `DNS names no controller of ${realm} (${answer})`, { cause, details: { next } });
  });
}

/** Needs no account. Throws unless DNS, the controller and the clock are in order. */
export async function findController(realm: string, computer: string, use: "read" | "write"): Promise<Controller> {
  await checkDns(realm);
  return askController(realm, computer, use, null);
}

/** Without `server` the nearest one answers. In a branch office, that is often read only. */
async function askController(realm: string, computer: string, use: "read" | "write", server: string | null): Promise<Controller> {
  using net = new NetAds(server);
  await net.configure(realmSettings({ realm, computer, workgroup: "WORKGROUP" }));
  const text = (await net.run(["lookup"], "nobody")) + (await net.run(["info"], "nobody"));
  const field = (name: string): string => {
    const value = new RegExp(`^${name}:[ \\t]*(\\S.*)$`, "m").exec(text)?.[1];
    if (value !== undefined) return value;
    throw new CfsError("IO", `the controller of ${realm} does not tell its "${name}"`, { details: { next: unreachable[3] } });
  };
  const name = field("Domain Controller");
  if (use === "write" && /Is writable:\s*no/.test(text)) {
    const other = server === null ? await net.locateWritable(realm) : null;
    if (other !== null) return await askController(realm, computer, use, other);
    throw new CfsError("UNREACHABLE", `${name} is read only, and no writable controller answers`, { details: { next: unreachable[3] } });
  }
  const clockOffsetSec = Number(field("Server time offset"));
  if (Math.abs(clockOffsetSec) > clockOffsetSecMax) {
    const problem = `the clocks of this machine and of ${name} differ by ${Math.abs(clockOffsetSec)} s`;
    throw new CfsError("INVALID", `${problem}; Kerberos allows ${clockOffsetSecMax} s`, { details: { next: "set both by NTP" } });
  }
  return { name, clockOffsetSec, workgroup: field("Pre-Win2k Domain"), guid: field("GUID") };
}
