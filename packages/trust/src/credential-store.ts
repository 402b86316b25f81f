/**
 * The certificates of one user on this machine: `~/.cfs/CLUSTER/credentials.json`, one for each
 * cluster, which nobody else may read. That of `cfs login` lies beside it in `login.json`, which no
 * mount or gateway reads.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Address, CfsError, formatAddress } from "@cfs/core";
import { fingerprintOf } from "./certificates.ts";
import { decodeCredentials, encodeCredentials } from "./client-credentials.ts";
import type { ClientCredentials } from "./client-credentials.ts";
import { lineageText, parseLineage } from "./lineage.ts";
import type { Lineage } from "./lineage.ts";

/** The home of the user `cfs`, who runs the server of the systemd unit. */
export const serviceHome = "/var/lib/cfs";

const loopback: ReadonlySet<string> = new Set(["127.0.0.1", "localhost", "::1"]);

/** Addresses on this machine, where a server may run that is no cluster and has no certificates. */
export function isLoopback(host: string): boolean {
  return loopback.has(host) || host.startsWith("127.");
}

export interface Candidate {
  readonly credentials: ClientCredentials;
  /** It lists the address. Several do, if one cluster has taken the place of another. */
  readonly isNamed: boolean;
}

export class CredentialStore {
  readonly directory: string;
  /** Root only reads the files of the user `cfs`, who could plant links. Its server renews them. */
  readonly #isBorrowed: boolean;
  readonly #fileName: string;

  /** `home`: of the user. */
  constructor(home: string, kind: "credentials" | "login" = "credentials") {
    this.#fileName = `${kind}.json`;
    this.directory = join(home, ".cfs");
    this.#isBorrowed = home === serviceHome && process.geteuid?.() === 0 && (statSync(home, { throwIfNoEntry: false })?.uid ?? 0) !== 0;
  }

  pathOf(clusterId: string): string {
    return join(this.directory, clusterId, this.#fileName);
  }

  save(credentials: ClientCredentials): void {
    this.#write(this.pathOf(credentials.clusterId), encodeCredentials(credentials), "the certificate of this machine");
  }

  lineagePathOf(clusterId: string): string {
    return join(this.directory, clusterId, "lineage");
  }

  saveLineage(lineage: Lineage): void {
    this.#write(this.lineagePathOf(lineage.clusterId), `${lineageText(lineage)}\n`, "the lineage of the cluster");
  }

  /** Null unless this user has met the cluster after a forced repair. */
  loadLineage(clusterId: string): Lineage | null {
    const path = this.lineagePathOf(clusterId);
    if (!existsSync(path)) return null;
    const lineage = parseLineage(readFileSync(path, "utf8").trim());
    if (lineage === null) throw new CfsError("CORRUPT", `${path} is damaged; mount the repaired cluster to write it again`);
    return lineage;
  }

  #write(path: string, text: string, what: string): void {
    if (this.#isBorrowed) return;
    const folder = dirname(path);
    try {
      mkdirSync(folder, { recursive: true, mode: 0o700 });
      chmodSync(folder, 0o700);
      // Another process of this user may save at the same time: each writes a file of its own.
      const temporary = `${path}.${process.pid}.tmp`;
      writeFileSync(temporary, text, { mode: 0o600, flush: true });
      renameSync(temporary, path);
    } catch (cause) {
      throw new CfsError("IO", `${what} cannot be written to ${path}`, { cause });
    }
  }

  /** Null when this user has none of the cluster. */
  load(clusterId: string): ClientCredentials | null {
    const path = this.pathOf(clusterId);
    let text: string;
    try {
      text = readFileSync(path, "utf8");
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === "ENOENT") return null;
      throw new CfsError("ACCESS_DENIED", `${path} cannot be read`, { cause });
    }
    return decodeCredentials(text, path);
  }

  all(): readonly ClientCredentials[] {
    let names: readonly string[];
    try {
      names = readdirSync(this.directory);
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw new CfsError("ACCESS_DENIED", `${this.directory} cannot be read`, { cause });
    }
    return names.flatMap((name) => (/^[0-9a-f]{32}$/.test(name) ? (this.load(name) ?? []) : []));
  }

  /**
   * The file that gives this user all rights in the cluster of this authority; null without one.
   */
  administratorPath(authority: string): string | null {
    const own = this.all().find(({ authorities }) => authorities.some((one) => fingerprintOf(one) === authority));
    return own !== undefined && own.grants.includes("admin") && own.grants.includes("root") ? this.pathOf(own.clusterId) : null;
  }

  /** Another server has these addresses now, and needs no certificate. */
  release(addresses: readonly string[]): void {
    for (const credentials of this.all()) {
      const left = credentials.addresses.filter((address) => !addresses.includes(address));
      if (left.length < credentials.addresses.length) this.save({ ...credentials, addresses: left });
    }
  }

  /**
   * Those that may be of the cluster at HOST:PORT. A user may call its nodes by names that nobody
   * has written down. But a server on this machine needs no certificates unless one names it.
   */
  candidates(server: Address): Candidate[] {
    const address = formatAddress(server).toLowerCase();
    return this.all()
      .map((credentials) => ({ credentials, isNamed: credentials.addresses.some((one) => one.toLowerCase() === address) }))
      .filter(({ isNamed }) => isNamed || !isLoopback(server.host))
      .toReversed();
  }
}

export function noCertificateFor(server: Address): CfsError {
  const address = formatAddress(server);
  return new CfsError("KEY_REJECTED", `this user has no certificate for ${address}`, {
    details: { next: `get a token there (cfs admin token create --client), then: cfs mount --server ${address} --token TOKEN DIR` },
  });
}
