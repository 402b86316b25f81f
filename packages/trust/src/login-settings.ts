/** What an administrator may give for the login provider, and for the rules of short S3 keys. */
import type * as OpenId from "openid-client";
import { shownClaim } from "./identity-token.ts";
import { certificatesIn, invalid, isPlain, keysUrlOf, subjectProblem } from "./issuer-settings.ts";

export type { OpenId };

interface ProviderWish extends Readonly<Record<"issuer" | "clientId" | "clientSecret" | "groupsClaim" | "ca", string>> {
  readonly scopes: readonly string[];
  readonly mappings: readonly Readonly<Record<"group" | "role", string>>[];
}

interface KeyRuleWish extends Readonly<Record<"name" | "issuer" | "audience", string>> {
  readonly members: readonly string[];
}

const textCharsMax = 255;
const secretCharsMax = 1_024;
const mappingsMax = 256;
const membersMax = 16;

/** Only a server that signs somebody in needs it. */
export function loadOpenId(): Promise<typeof OpenId> {
  return import("openid-client");
}

/** A URL of the provider `issuer`, to which a node or a browser may go. Throws INVALID. */
export function providerUrlOf(text: unknown, issuer: string): URL {
  const refusal = invalid(
    "a URL of the login provider is missing, has a password, or is not https",
    "check --issuer; http works only on loopback",
  );
  let url: URL;
  try {
    url = keysUrlOf(typeof text === "string" ? text : "");
  } catch {
    throw refusal;
  }
  // A provider elsewhere must not send this node to the ports of its own machine.
  if (url.protocol === "http:" && !issuer.startsWith("http:")) throw refusal;
  return url;
}

function mustBePlain(what: string, text: string, flag: string, charsMax: number = textCharsMax): void {
  if (!isPlain(text, charsMax)) throw invalid(`${what} has 1 to ${charsMax} visible characters`, `check ${flag}`);
}

/** Throws INVALID. */
export function checkedProvider(wish: ProviderWish): ProviderWish {
  const { issuer, clientId, clientSecret, groupsClaim, scopes, ca, mappings } = wish;
  providerUrlOf(issuer, issuer);
  if (/[?#\s]|\/\.well-known\//.test(issuer))
    throw invalid("the URL of an issuer has no query, and ends before /.well-known", "copy iss of a token");
  mustBePlain("a client id", clientId, "--client-id");
  mustBePlain("the name of a claim", groupsClaim, "--groups-claim");
  if (clientSecret !== "") mustBePlain("a client secret", clientSecret, "--client-secret-file", secretCharsMax);
  for (const scope of scopes)
    if (!/^[!#-[\]-~]+$/.test(scope)) throw invalid(`${shownClaim(scope)} is no scope`, "give --scope for each one");
  if (mappings.length > mappingsMax) throw invalid(`a provider has ${mappingsMax} mappings at most`, "use fewer groups");
  for (const [index, { group, role }] of mappings.entries()) {
    mustBePlain("a group", group, "--map");
    if (!/^(viewer|operator|admin|tenant-admin:.+)$/.test(role))
      throw invalid(`${shownClaim(role)} is no role`, "use viewer, operator, admin or tenant-admin:NAME");
    if (mappings.findIndex((other) => other.group === group) < index)
      throw invalid(`the group ${shownClaim(group)} is mapped twice`, "give it one role");
  }
  return { ...wish, ca: ca && certificatesIn(ca) };
}

/** Throws INVALID. */
export function checkKeyRule({ name, issuer, audience, members }: KeyRuleWish): void {
  if (!/^[a-zA-Z0-9][\w.-]{0,63}$/.test(name))
    throw invalid(`${shownClaim(name)} is no name for a rule`, 'use up to 64 letters, digits, ".", "_" and "-"');
  if (members.length === 0 || members.length > membersMax)
    throw invalid(`a rule is for 1 to ${membersMax} groups or subjects`, "give --for-group, or --issuer and --for-subject");
  if (audience !== "") mustBePlain("an audience", audience, "--audience");
  for (const member of members) {
    const problem = issuer === "" ? null : subjectProblem(member);
    if (problem !== null) throw invalid(problem, "check --for-subject");
    mustBePlain("a group", member, "--for-group");
  }
}
