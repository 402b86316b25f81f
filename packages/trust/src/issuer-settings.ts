/** What an administrator may give for an issuer of identity tokens, and for its rules. */
import { X509Certificate } from "node:crypto";
import { isIPv4 } from "node:net";
import { CfsError } from "@cfs/core";
import { shownClaim, subjectCharsMax } from "./identity-token.ts";
import { parseKeySet } from "./key-set.ts";

/** Of stored keys, and of the authorities for fetches. */
const issuerFileBytesMax = 32_768;
const urlCharsMax = 1_024;
const audienceCharsMax = 255;

type Settings = Readonly<Record<"name" | "url" | "audience" | "keys" | "keysUrl" | "ca", string>>;

export const invalid = (text: string, next: string): CfsError => new CfsError("INVALID", text, { details: { next } });
export const isPlain = (text: string, charsMax: number): boolean => text.length <= charsMax && /^\P{C}+$/u.test(text);

/** A URL from which a node may take keys. Throws INVALID. */
export function keysUrlOf(text: string): URL {
  const url = text.length <= urlCharsMax && URL.canParse(text) ? new URL(text) : null;
  const host = url?.hostname ?? "";
  const isLocal = host === "localhost" || host === "[::1]" || (isIPv4(host) && host.startsWith("127."));
  if (url !== null && url.username + url.password !== "")
    throw invalid("a URL for keys may have no password", "store the keys: --keys FILE");
  if (url?.protocol === "https:" || (url?.protocol === "http:" && isLocal)) return url;
  throw invalid(
    `keys come only from an https URL of up to ${urlCharsMax} characters, and ${shownClaim(text)} is none`,
    "give one with --keys-url, or store the keys: --keys FILE",
  );
}

export function certificatesIn(text: string): string {
  const refusal = invalid("the authorities for the keys are not certificates in PEM", "give a file such as ca.crt");
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (blocks === null) throw refusal;
  try {
    return blocks.map((block) => new X509Certificate(block).toString()).join("");
  } catch {
    throw refusal;
  }
}

/** Returns what the cluster stores. Throws INVALID. */
export function checkedIssuer({ name, url, audience, keys, keysUrl, ca }: Settings): Settings {
  if (!/^[a-zA-Z0-9][\w.-]{0,62}$/.test(name))
    throw invalid(`${shownClaim(name)} is no name for an issuer`, 'use up to 63 letters, digits, ".", "_" and "-"');
  if (!isPlain(url, urlCharsMax)) throw invalid(`the URL of an issuer has 1 to ${urlCharsMax} visible characters`, "copy iss of a token");
  if (!isPlain(audience, audienceCharsMax))
    throw invalid(`an audience has 1 to ${audienceCharsMax} visible characters`, "for example: cfs");
  if (Math.max(Buffer.byteLength(keys), Buffer.byteLength(ca)) > issuerFileBytesMax)
    throw invalid(`the keys and the authorities may have ${issuerFileBytesMax} bytes each`, "leave out those that are not needed");
  if (keys !== "" && keysUrl + ca !== "") throw invalid("stored keys are never fetched", "give either --keys, or --keys-url and --ca");
  if (keys === "") keysUrlOf(keysUrl || url);
  return { name, url, audience, keysUrl, keys: keys && JSON.stringify({ keys: parseKeySet(keys) }), ca: ca && certificatesIn(ca) };
}

/** Null for a subject, or for the beginning of subjects and `*`. */
export function subjectProblem(text: string): string | null {
  if (!isPlain(text, subjectCharsMax)) return `a subject has 1 to ${subjectCharsMax} visible characters`;
  return text.slice(0, -1).includes("*") ? `${shownClaim(text)} has a * that is not at its end` : null;
}
