/** The settings of all origins. The first shard stores them as JSON, without any credentials. */
import { CfsError, shownText } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isUsableName } from "@cfs/namespace";
import { bytesOfText } from "./keys.ts";

export interface BucketAddress {
  /** s3://BUCKET or s3://BUCKET/PREFIX, without a final slash. */
  readonly url: string;
  /** Empty for AWS. */
  readonly endpoint: string;
}

export interface BucketAccess extends BucketAddress {
  /** Empty: what the environment of the server says. The same for `profile`. */
  readonly region: string;
  readonly profile: string;
}

export interface OriginSetting extends BucketAccess {
  /** Random. A snapshot of a removed origin must never read from a later one. */
  readonly id: number;
  readonly root: InodeNumber;
  /** Of the time when it was set. One char for each byte. */
  readonly path: string;
  readonly refreshMs: number;
  /** 0: no limit. */
  readonly sizeBytes: number;
  readonly uid: number;
  readonly gid: number;
  readonly isRemoving: boolean;
  /**
   * With write-back: the id of the cluster that may write. One restored from the tier has another.
   */
  readonly writer?: string;
}

export const originsMax = 256;

const decoded = new WeakMap<Uint8Array, readonly OriginSetting[]>();

export function encodeSettings(settings: readonly OriginSetting[]): Uint8Array | null {
  return settings.length === 0 ? null : Buffer.from(JSON.stringify(settings));
}

export function decodeSettings(bytes: Uint8Array | null): readonly OriginSetting[] {
  if (bytes === null) return [];
  const settings = decoded.get(bytes) ?? (JSON.parse(Buffer.from(bytes).toString()) as OriginSetting[]);
  decoded.set(bytes, settings);
  return settings;
}

/** The one spelling of a URL that people have typed. */
export function cleanUrl(text: string): string {
  const [, bucket, rest = ""] = /^s3:\/\/(\w[\w.-]*)(\/.*)?$/is.exec(text.trim()) ?? [];
  const names = rest.split("/").filter((name) => name !== "" && name !== ".");
  if (bucket !== undefined && names.every((name) => isUsableName(bytesOfText(name)))) return ["s3:/", bucket, ...names].join("/");
  const next = /^https?:/i.test(text) ? "write s3://BUCKET/PREFIX, and name the server with --s3-endpoint" : "write s3://BUCKET/PREFIX";
  throw new CfsError("INVALID", `${shownText(text.slice(0, 200))} names no bucket`, { details: { next } });
}

export function cleanEndpoint(text: string): string {
  const endpoint = text.trim().replace(/\/+$/, "");
  const url = URL.parse(endpoint);
  if (url !== null && url.username + url.password !== "")
    throw new CfsError("INVALID", "an endpoint must not have credentials", { details: { next: "write them into ~/.aws/credentials" } });
  if (endpoint === "" || url?.protocol === "http:" || url?.protocol === "https:")
    return endpoint.replace(/^https?/i, (scheme) => scheme.toLowerCase());
  throw new CfsError("INVALID", `${shownText(endpoint)} is not an endpoint`, {
    details: { next: "write http://HOST:PORT or https://HOST" },
  });
}

/** The prefix is bytes, and ends with a slash unless it is empty. */
export function partsOfUrl(url: string): { readonly bucket: string; readonly prefix: string } {
  const [bucket = "", ...names] = url.slice("s3://".length).split("/");
  return { bucket, prefix: bytesOfText(names.map((name) => `${name}/`).join("")) };
}

/** One has keys of the other. */
export function overlaps(one: BucketAddress, other: BucketAddress): boolean {
  const hostOf = ({ endpoint }: BucketAddress): string => URL.parse(endpoint.replace("{bucket}.", ""))?.host ?? "";
  const [first = "", second = ""] = [one, other].map(({ url }) => url.replace(/\/*$/, "/"));
  return hostOf(one) === hostOf(other) && (first.startsWith(second) || second.startsWith(first));
}
