/**
 * What `cfs server start --s3 ADDRESS` reads: flags, the configuration file and the environment.
 */
import { readConfigText } from "@cfs/core";
import { isNewBucketName } from "@cfs/s3/checks";
import type { FirstUse, S3GatewayConfig } from "@cfs/s3/gateway";
import { type Address, UsageError } from "../input/parse.ts";
import { parseListen } from "../nfs/values.ts";

export interface HostedFlags {
  readonly s3TlsCert?: string | undefined;
  readonly s3TlsKey?: string | undefined;
  readonly s3Http?: Address | undefined;
}

export type HostedOptions = Pick<S3GatewayConfig, "listen" | "tls" | "metrics" | "first">;
type Env = Readonly<Record<string, string | undefined>>;

export const defaultS3Listen: Address = { host: "127.0.0.1", port: 9000 };

export function parseS3Listen(text: string): Address {
  const { host, port } = parseListen(text, defaultS3Listen.port);
  return { host: host ?? defaultS3Listen.host, port };
}

/** It needs a port, because a bare word is more likely the bucket of a tier than a host. */
export function parseHostedListen(text: string): Address {
  if (/^([^/]*:)?\d+$/.test(text.trim())) return parseS3Listen(text);
  throw new UsageError(`"${text}" names no bucket and no address; expected HOST:PORT to serve S3, or --s3 s3://BUCKET/PREFIX for a tier`);
}

/** Container engines pass secrets as files. An empty variable counts as unset. */
function valueOf(env: Env, name: string): string {
  const [text = "", path = ""] = [env[name]?.trim(), env[`${name}_FILE`]?.trim()];
  if (path === "") return text;
  if (text !== "") throw new UsageError(`both ${name} and ${name}_FILE are set`, "unset one of them");
  let content: string;
  try {
    content = readConfigText(path, "a key").trim();
  } catch (reason) {
    throw new UsageError(`${name}_FILE cannot be read: ${(reason as Error).message}`);
  }
  if (content === "") throw new UsageError(`${name}_FILE names an empty file`);
  return content;
}

function userOf(text: string): Pick<FirstUse, "uid" | "gid"> {
  if (text === "") return { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
  const [uid = NaN, gid = uid] = /^\d{1,10}(:\d{1,10})?$/.test(text) ? text.split(":").map(Number) : [];
  if (Math.max(uid, gid) < 2 ** 32 - 1) return { uid, gid };
  throw new UsageError("CFS_S3_USER must be UID or UID:GID, in numbers");
}

/** No error shows a value, because the secret may be in the wrong variable. */
export function firstUseOf(env: Env): FirstUse {
  const [accessKey, secretKey] = [valueOf(env, "CFS_S3_ACCESS_KEY"), valueOf(env, "CFS_S3_SECRET_KEY")];
  const bucket = env["CFS_S3_BUCKET"]?.trim() || null;
  if (bucket !== null && !isNewBucketName(bucket))
    throw new UsageError(
      "CFS_S3_BUCKET must have 3 to 63 lower-case letters, digits, dashes and dots, with a letter or digit at both ends",
    );
  const first = { bucket, ...userOf(env["CFS_S3_USER"]?.trim() ?? "") };
  if (accessKey === "" && secretKey === "") return { ...first, key: null };
  if (accessKey === "" || secretKey === "") throw new UsageError("a first key needs both CFS_S3_ACCESS_KEY and CFS_S3_SECRET_KEY");
  if (!/^[\w.-]{3,128}$/.test(accessKey)) throw new UsageError("CFS_S3_ACCESS_KEY must have 3 to 128 letters, digits and . _ -");
  // It would hide a key of the cluster, and go on working after that is revoked.
  if (/^CFS[A-Z2-7]{17}$/.test(accessKey))
    throw new UsageError("CFS_S3_ACCESS_KEY looks like a key from cfs admin key create, which needs no variable", "choose another name");
  if (!/^[!-~]{8,128}$/.test(secretKey))
    throw new UsageError("CFS_S3_SECRET_KEY must have 8 to 128 ASCII characters and no space", "this prints one: openssl rand -hex 20");
  return { ...first, key: { accessKey, secretKey } };
}

/** Null without an address. The paths are absolute. */
export function hostedOptions(listen: Address | undefined, flags: HostedFlags, env: Env): HostedOptions | null {
  const { s3TlsCert: certificatePath, s3TlsKey: keyPath, s3Http: metrics = null } = flags;
  if (listen === undefined && (certificatePath ?? keyPath ?? metrics) === null) return null;
  if (listen === undefined) throw new UsageError("--s3-tls-cert, --s3-tls-key and --s3-http need --s3 HOST:PORT");
  if ((certificatePath === undefined) !== (keyPath === undefined)) throw new UsageError("HTTPS needs both --s3-tls-cert and --s3-tls-key");
  const tls = certificatePath === undefined || keyPath === undefined ? null : { certificatePath, keyPath };
  return { listen, tls, metrics, first: firstUseOf(env) };
}
