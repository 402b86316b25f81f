/**
 * Verifies identity tokens: the signed JWTs of an OIDC issuer, such as those of service accounts.
 *
 * Invariant: keys come from the caller only, whatever the header of a token names. No refusal
 * contains the token. The library is loaded when it is first needed, which a mount never does.
 */
import { CfsError, shownText } from "@cfs/core";
import type * as Jose from "jose";
import type { KeySet } from "./key-set.ts";

export const identityTokenCharsMax: number = 16_384;
export const subjectCharsMax: number = 255;

/** With a symmetric one, the public key of an issuer would sign. */
const algorithms = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "Ed25519"];
const clockToleranceSec = 60;
const shownCharsMax = 200;

/** In the order of the checks, so a later one says more about a token. */
export const tokenFaults = ["form", "issuer", "keys", "key", "signature", "claim", "time", "subject"] as const;
export type TokenFault = (typeof tokenFaults)[number];

const codeByFault = { keys: "AGAIN", time: "KEY_EXPIRED", subject: "NOT_PERMITTED" } as const;

export class TokenRefusal extends CfsError {
  readonly fault: TokenFault;

  constructor(fault: TokenFault, why: string, next: string) {
    const code = fault in codeByFault ? codeByFault[fault as keyof typeof codeByFault] : "KEY_REJECTED";
    super(code, `the server refused the identity token: ${why}`, { details: { next } });
    this.fault = fault;
  }
}

/** A claim is the text of a stranger. */
export function shownClaim(value: unknown): string {
  return shownText((JSON.stringify(value) ?? "none").slice(0, shownCharsMax));
}

const malformed = (): TokenRefusal =>
  new TokenRefusal("form", "it is no signed JWT with an issuer", "check the file that CFS_IDENTITY_TOKEN_FILE names");

/** The URL of the issuer that a token claims. Nothing is proven yet. */
export async function claimedIssuer(token: string): Promise<string> {
  const { decodeJwt } = await import("jose");
  let issuer: unknown;
  try {
    issuer = token.length > identityTokenCharsMax ? undefined : decodeJwt(token).iss;
  } catch {
    throw malformed();
  }
  if (typeof issuer !== "string") throw malformed();
  return issuer;
}

export interface TokenDemands {
  readonly url: string;
  readonly audience: string;
  readonly keys: KeySet;
  readonly nowSec: number;
}

/** Returns the subject. Throws a `TokenRefusal`. */
export async function verifyIdentityToken(token: string, demands: TokenDemands): Promise<string> {
  const jose = await import("jose");
  const options = {
    algorithms,
    issuer: demands.url,
    audience: demands.audience,
    requiredClaims: ["exp", "sub"],
    currentDate: new Date(demands.nowSec * 1000),
    clockTolerance: clockToleranceSec,
  };
  let refusal = refusalOf(jose, new jose.errors.JWKSNoMatchingKey(), demands);
  // One by one, because a token without a key id may fit several.
  for (const key of demands.keys) {
    try {
      const { sub } = (await jose.jwtVerify(token, jose.createLocalJWKSet({ keys: [key] }), options)).payload;
      if (typeof sub === "string" && sub !== "" && sub.length <= subjectCharsMax) return sub;
      refusal = new TokenRefusal("claim", `its subject is no text of 1 to ${subjectCharsMax} characters`, "use another token");
    } catch (reason) {
      const next = refusalOf(jose, reason, demands);
      if (next.fault === "form") throw next;
      if (tokenFaults.indexOf(next.fault) > tokenFaults.indexOf(refusal.fault)) refusal = next;
    }
  }
  throw refusal;
}

function refusalOf({ errors }: typeof Jose, reason: unknown, { audience }: TokenDemands): TokenRefusal {
  const newKeys = "if the issuer has new keys, store them: cfs admin issuer set";
  if (reason instanceof errors.JOSEAlgNotAllowed)
    return new TokenRefusal("form", "its algorithm is not an asymmetric one", `let the issuer sign with one of ${algorithms.join(", ")}`);
  if (reason instanceof errors.JWSInvalid || reason instanceof errors.JWTInvalid) return malformed();
  if (reason instanceof errors.JWKSNoMatchingKey) return new TokenRefusal("key", "the issuer has no key with its key id", newKeys);
  if (!(reason instanceof errors.JWTExpired || reason instanceof errors.JWTClaimValidationFailed))
    return new TokenRefusal("signature", "its signature is wrong", newKeys);
  const { claim, payload } = reason;
  const clocks = "get a new token, and compare the clocks";
  if (claim === "aud") {
    const why = `it is for the audience ${shownClaim(payload.aud)}, not for ${shownClaim(audience)}`;
    return new TokenRefusal("claim", why, "ask the issuer for a token with that audience");
  }
  if (reason.reason === "missing")
    return new TokenRefusal("claim", `it has no ${claim === "exp" ? "expiry" : `claim ${claim}`}`, "use a projected token");
  if (reason instanceof errors.JWTExpired) return new TokenRefusal("time", `it expired at ${momentOf(payload.exp)}`, clocks);
  if (claim === "nbf" && reason.reason === "check_failed")
    return new TokenRefusal("time", `it is not valid before ${momentOf(payload.nbf)}`, clocks);
  return new TokenRefusal("claim", `its claim ${claim} is wrong`, "use another token");
}

function momentOf(sec: number | undefined): string {
  return new Date((sec ?? 0) * 1000).toJSON() ?? "a time out of range";
}
