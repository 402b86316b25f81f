/**
 * The certificates for NBD over TLS. The files have the names that qemu and libnbd look for.
 *
 * Only the certificate of a node allows its owner to act as a server. So a gateway that uses the
 * certificates of the cluster runs on a node. Its clients need the grant `root`, as a mount does to
 * read /.volumes.
 */
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createSecureContext } from "node:tls";
import { trustService } from "@cfs/api";
import type { EnrolmentRecord } from "@cfs/api";
import { OwnCertificate } from "@cfs/client";
import { CfsError, formatServers, silentLogger, systemClock, tenantIdOf } from "@cfs/core";
import { clusterSecurity, UnaryClient } from "@cfs/rpc";
import type { ServerAddress } from "@cfs/rpc";
import type { KeySource } from "@cfs/storage";
import { decodeNodeSecrets, parseIdentityUri, secretsName, validityOf } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";
import type { NbdSecurity } from "../nbd/connection.ts";

const patience = { timeoutMs: 5_000 } as const;
/** All connections share one answer of the cluster for so long. */
const freshMs = 2_000;

async function checked(security: NbdSecurity, next: string): Promise<NbdSecurity> {
  try {
    createSecureContext(await security.credentials());
    return security;
  } catch (cause) {
    throw new CfsError("INVALID", `the certificates cannot be used: ${CfsError.from(cause).text}`, { details: { next } });
  }
}

/** Every client whose certificate comes from the authority may use all volumes. */
export function directoryTls(directory: string): Promise<NbdSecurity> {
  const read = (name: string): Promise<Buffer> => readFile(join(directory, `${name}.pem`));
  const credentials: NbdSecurity["credentials"] = async () => ({
    ca: await read("ca-cert"),
    cert: await read("server-cert"),
    key: await read("server-key"),
  });
  return checked({ credentials, refusal: async () => null }, "name a directory with ca-cert.pem, server-cert.pem and server-key.pem");
}

export async function clusterTls(drive: string, server: ServerAddress, driveKey: KeySource | null): Promise<NbdSecurity> {
  const clock = systemClock();
  const path = join(drive, secretsName);
  const read = await (await import("@cfs/storage")).driveTextReader(drive, secretsName, driveKey);
  const secrets = async (): Promise<NodeSecrets> => decodeNodeSecrets(await read(), path);
  const enrolments = async (): Promise<readonly EnrolmentRecord[]> => {
    const own = await secrets();
    await using client = await UnaryClient.openAny({ clock, security: clusterSecurity(clock, own.clusterId, own) }, server, patience);
    return (await client.call(trustService.enrolmentList, {}, patience)).enrolments;
  };
  let last: { atMs: number; list: ReturnType<typeof enrolments> } | null = null;
  const security: NbdSecurity = {
    async credentials() {
      const { key, certificate, authorities } = await secrets();
      return { key, cert: certificate, ca: [...authorities] };
    },
    async refusal({ subjectAltName = "" }) {
      const identity = parseIdentityUri(/^URI:([^,]+)/.exec(subjectAltName)?.[1] ?? "");
      if (identity?.grants.includes("root") !== true)
        return new CfsError("ACCESS_DENIED", "the certificate of the client lacks the grant root");
      if (tenantIdOf(identity.grants) !== "")
        return new CfsError("ACCESS_DENIED", "the certificate of the client belongs to a tenant, and these volumes do not");
      const isGood = (list: readonly EnrolmentRecord[]): boolean => list.some(({ id, revoked }) => id === identity.id && revoked === 0);
      if (last !== null && clock.monotonicMs() < last.atMs + freshMs && isGood(await last.list)) return null;
      last = { atMs: clock.monotonicMs(), list: enrolments() };
      return isGood(await last.list) ? null : new CfsError("KEY_REVOKED", "the cluster has revoked the certificate of the client");
    },
  };
  return checked(security, "name a drive of a node on this machine; cfs server init and cfs server join give a node its certificate");
}

/** Writes the certificate of this machine for NBD clients, and returns when it ends. */
export async function writeClientFiles(directory: string, home: string, server: ServerAddress): Promise<Date> {
  const own = await OwnCertificate.open({ clock: systemClock(), logger: silentLogger }, home, server, patience);
  const credentials = own?.security.credentials;
  if (!credentials) {
    throw new CfsError("NOT_FOUND", `this machine has no certificate for ${formatServers(server)}`, {
      details: { next: "pass a token with --token; make it with: cfs admin token create --client --grant root" },
    });
  }
  const { authorities, certificate, key } = credentials;
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const [name, text] of Object.entries({ "ca-cert": authorities.join("\n"), "client-cert": certificate, "client-key": key })) {
    const path = join(directory, `${name}.pem`);
    await writeFile(`${path}.${process.pid}`, text, { mode: 0o600, flag: "wx" });
    await rename(`${path}.${process.pid}`, path);
  }
  return new Date(validityOf(certificate).untilSec * 1000);
}
