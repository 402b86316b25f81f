/**
 * The text that lets one other site share a directory, once.
 *
 *     cfs-site-BASE64URL      | JSON, deflated with zlib's checksum |
 *
 * It names the certificate of its maker, so the secret goes to nobody else. The maker keeps only
 * the hash of the secret.
 */
import { deflateSync, inflateSync } from "node:zlib";
import { CfsError } from "@cfs/core";
import { z } from "zod";
import { addressesMax } from "../pair.ts";
import { addressSchema, decodeJson, encodeJson } from "./messages.ts";

export interface SiteToken {
  /** Of the pair. */
  readonly id: string;
  readonly secret: string;
  readonly fingerprint: string;
  readonly addresses: readonly string[];
  /** Empty without one. */
  readonly conduit: string;
}

const prefix = "cfs-site-";
const jsonBytesMax = 16_384;
const schema: z.ZodType<SiteToken> = z.object({
  id: z.hex().length(32),
  secret: z.hex().length(40),
  fingerprint: z.hex().length(64),
  addresses: z.array(addressSchema).max(addressesMax),
  conduit: addressSchema.or(z.literal("")),
});

export function formatSiteToken(token: SiteToken): string {
  return prefix + deflateSync(encodeJson(token)).toString("base64url");
}

/** Its errors never show the text, which may hold a secret. */
export function parseSiteToken(text: string): SiteToken {
  const details = { next: "copy the whole token again, or make a new one on the other site: cfs admin site token DIR" };
  if (!text.startsWith(prefix)) throw new CfsError("INVALID", `this is no token of a site, which begins with ${prefix}`, { details });
  try {
    return decodeJson(schema, inflateSync(Buffer.from(text.slice(prefix.length), "base64url"), { maxOutputLength: jsonBytesMax }));
  } catch {
    throw new CfsError("INVALID", "a part of the token is missing or changed", { details });
  }
}
