/** An issuer of identity tokens for tests. It signs without the library that verifies them. */
import { generateKeyPairSync, sign } from "node:crypto";
import type { KeyObject } from "node:crypto";

const encoded = (part: object): string => Buffer.from(JSON.stringify(part)).toString("base64url");

export class TestIssuer {
  readonly url: string;
  /** The JWKS. */
  readonly keys: string;
  readonly #header: { readonly alg: string; readonly kid: string };
  readonly #key: KeyObject;

  constructor(url: string, kid: string = "first", alg: "ES256" | "RS256" = "ES256") {
    const { publicKey, privateKey } =
      alg === "ES256" ? generateKeyPairSync("ec", { namedCurve: "P-256" }) : generateKeyPairSync("rsa", { modulusLength: 2_048 });
    this.url = url;
    this.#header = { alg, kid };
    this.#key = privateKey;
    this.keys = JSON.stringify({ keys: [{ ...publicKey.export({ format: "jwk" }), ...this.#header, use: "sig" }] });
  }

  /** For the audience `cfs` and ten minutes. What is given as undefined is left out. */
  token(nowSec: number, claims: object, header: object = {}): string {
    const payload = { iss: this.url, aud: ["cfs"], nbf: nowSec, exp: nowSec + 600, ...claims };
    const signed = `${encoded({ ...this.#header, ...header })}.${encoded(payload)}`;
    return `${signed}.${sign("sha256", Buffer.from(signed), { key: this.#key, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
  }
}
