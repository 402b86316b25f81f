/** The public keys of an issuer, from a JWKS (RFC 7517). */
import { createPublicKey } from "node:crypto";
import { CfsError } from "@cfs/core";

export type KeySet = readonly Readonly<Record<string, unknown>>[];

const keysMax = 64;
const rsaBitsMin = 2_048;

function isUsable(key: Readonly<Record<string, unknown>>): boolean {
  try {
    const { asymmetricKeyDetails } = createPublicKey({ key, format: "jwk" });
    return (asymmetricKeyDetails?.modulusLength ?? rsaBitsMin) >= rsaBitsMin;
  } catch {
    return false;
  }
}

/** Leaves out keys of unknown kinds. Throws INVALID, with no part of the text in it. */
export function parseKeySet(text: string): KeySet {
  const invalid = (why: string): CfsError =>
    new CfsError("INVALID", `the keys ${why}`, { details: { next: "for Kubernetes, use: kubectl get --raw /openid/v1/jwks" } });
  let keys: unknown;
  try {
    keys = (JSON.parse(text) as { readonly keys?: unknown } | null)?.keys;
  } catch {
    throw invalid("are not JSON");
  }
  if (!Array.isArray(keys) || !keys.every((key) => typeof key === "object" && key !== null))
    throw invalid('are no JWKS with a list "keys"');
  if (keys.length > keysMax) throw invalid(`are more than ${keysMax}`);
  const all = keys as KeySet;
  if (all.some((key) => "d" in key || "k" in key)) throw invalid("include a private or symmetric one");
  const usable = all.filter(isUsable);
  if (usable.length === 0) throw invalid(`include none of EC, Ed25519, or RSA with ${rsaBitsMin} bits`);
  return usable;
}
