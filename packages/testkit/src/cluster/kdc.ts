/**
 * A Kerberos realm for tests: MIT's KDC on 127.0.0.1, with all its files in one directory.
 *
 * Invariant: a program that runs with `env` reads no Kerberos file of the machine, and asks no DNS.
 */
import { spawn } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "./free-port.ts";
import { Janitor, testbedVariable } from "./janitor.ts";
import { run } from "./program.ts";

export interface KdcOptions {
  /** Default CFS.TEST. */
  readonly realm?: string;
  /** The network namespace in which it listens. Default: that of this process. */
  readonly namespace?: string;
}

const programs = { kdc: "/usr/sbin/krb5kdc", database: "/usr/sbin/kdb5_util", admin: "/usr/sbin/kadmin.local", login: "/usr/bin/kinit" };

/** Null when a KDC can run here. */
export function whyNoKdc(): string | null {
  return Object.values(programs).every((path) => existsSync(path)) ? null : "it needs krb5-kdc, krb5-admin-server and krb5-user";
}

export class Kdc {
  readonly realm: string;
  readonly port: number;
  readonly directory: string = mkdtempSync(join(tmpdir(), "cfs-kdc-"));
  /** Add these to the environment of each server and client. They name no ticket and no key. */
  readonly env: Readonly<Record<string, string>> = {
    KRB5_CONFIG: join(this.directory, "krb5.conf"),
    KRB5_KDC_PROFILE: join(this.directory, "kdc.conf"),
    KRB5CCNAME: `FILE:${this.directory}/no-tickets`,
    KRB5_KTNAME: `FILE:${this.directory}/no-keys`,
    KRB5_CLIENT_KTNAME: `FILE:${this.directory}/no-keys`,
    KRB5RCACHEDIR: this.directory,
  };
  readonly #janitor = new Janitor(this.directory);
  readonly #inside: readonly string[];
  readonly #keytabs = new Map<string, string>();
  #fileCount = 0;

  private constructor({ realm = "CFS.TEST", namespace }: KdcOptions, port: number) {
    this.realm = realm;
    this.port = port;
    this.#inside = namespace === undefined ? [] : ["nsenter", `--net=/run/netns/${namespace}`];
  }

  static async start(options: KdcOptions = {}): Promise<Kdc> {
    const kdc = new Kdc(options, await freePort());
    await kdc.#start().catch((reason: unknown) => kdc.close().then(() => Promise.reject(reason)));
    return kdc;
  }

  async #start(): Promise<void> {
    const { directory, realm, port } = this;
    chmodSync(directory, 0o755);
    writeFileSync(join(directory, "krb5.conf"), this.configFor("127.0.0.1"));
    writeFileSync(
      join(directory, "kdc.conf"),
      `[realms]
        ${realm} = {
          database_name = ${directory}/principals
          key_stash_file = ${directory}/stash
          kdc_listen = 127.0.0.1:${port}
          kdc_tcp_listen = 127.0.0.1:${port}
          supported_enctypes = aes256-cts-hmac-sha1-96:normal
        }\n[logging]\ndefault = FILE:${directory}/log\n`,
    );
    await this.must([programs.database, "create", "-s", "-P", "only for tests"]);
    const env = { ...process.env, ...this.env, [testbedVariable]: directory };
    // It goes to the background when it listens. The janitor ends it.
    const child = spawn("env", [...this.#inside, programs.kdc], { env, stdio: "ignore" });
    const code = await new Promise((resolve) => child.once("exit", resolve));
    if (code !== 0) throw new Error(`the KDC ended with ${String(code)}`);
  }

  /** The krb5.conf of a machine that reaches the KDC at this address, such as a guest. */
  configFor(address: string): string {
    return `[libdefaults]
      default_realm = ${this.realm}
      dns_lookup_kdc = false
      dns_lookup_realm = false
      dns_uri_lookup = false
      dns_canonicalize_hostname = false
      rdns = false
      qualify_shortname = ""
      udp_preference_limit = 1\n[realms]
      ${this.realm} = {
        kdc = ${address}:${this.port}
      }\n`;
  }

  /** Runs a program of Kerberos in this realm, and returns its output. */
  async must(words: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
    const options = { env: { ...process.env, ...this.env, ...env }, timeoutMs: 60_000 };
    const { code, stdout, stderr } = await run("env", [...this.#inside, ...words], options);
    if (code !== 0) throw new Error(`${words.join(" ")} ended with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  /** One command of kadmin, such as "delprinc", "alice". */
  admin(...words: string[]): Promise<string> {
    return this.must([programs.admin, ...words]);
  }

  /** The path of a new file with the keys of these principals. It adds those that do not exist. */
  async keytab(...principals: string[]): Promise<string> {
    const path = join(this.directory, `${++this.#fileCount}.keytab`);
    for (const principal of principals) {
      if (!this.#keytabs.has(principal)) await this.admin("addprinc", "-randkey", principal);
      this.#keytabs.set(principal, path);
    }
    await this.admin("ktadd", "-k", path, "-norandkey", ...principals);
    return path;
  }

  /** Runs kinit with these flags. Returns `env` with a new cache that has the ticket. */
  async login(principal: string, ...flags: string[]): Promise<Readonly<Record<string, string>> & { readonly KRB5CCNAME: string }> {
    const keytab = this.#keytabs.get(principal) ?? (await this.keytab(principal));
    const env = { ...this.env, KRB5CCNAME: `FILE:${this.directory}/${++this.#fileCount}.tickets` };
    await this.must([programs.login, "-k", "-t", keytab, ...flags, principal], env);
    return env;
  }

  async close(): Promise<void> {
    await this.#janitor.clean();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
