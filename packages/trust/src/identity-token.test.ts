import { generateKeyPairSync } from "node:crypto";
import { expect, test } from "vitest";
import { claimedIssuer, verifyIdentityToken } from "./identity-token.ts";
import { checkedIssuer, subjectProblem } from "./issuer-settings.ts";
import { parseKeySet } from "./key-set.ts";
import { TestIssuer } from "./testing/test-issuer.ts";

const [url, nowSec] = ["https://localhost", 1_800_000_000];
const [issuer, second, forger] = [new TestIssuer(url), new TestIssuer(url, "second", "RS256"), new TestIssuer(url)];
const keys = [issuer, second].flatMap((one) => parseKeySet(one.keys));
const verify = (token: string, all = keys): Promise<string> => verifyIdentityToken(token, { url, audience: "cfs", keys: all, nowSec });
const token = (claims: object = {}, header: object = {}): string => issuer.token(nowSec, { sub: "ada", ...claims }, header);

test("a good token gives its subject, with any key of the issuer", async () => {
  const good = [token(), token({ aud: "cfs" }), token({ nbf: nowSec + 30 }), second.token(nowSec, { sub: "ada" })];
  for (const one of good) expect([await claimedIssuer(one), await verify(one)]).toEqual([url, "ada"]);
  expect(await verify(token({}, { kid: undefined }), [...parseKeySet(forger.keys), ...keys])).toBe("ada");
});

test.for<[string, string]>([
  ['it is for the audience ["api"], not for "cfs"', token({ aud: ["api"] })],
  ["it is for the audience none", token({ aud: undefined })],
  ["it expired at 2027-01-15T07:58:00", token({ exp: nowSec - 120 })],
  ["it expired at a time out of range", token({ exp: -1e300 })],
  ["it is not valid before 2027-01-15T08:02:00", token({ nbf: nowSec + 120 })],
  ["it has no expiry", token({ exp: undefined })],
  ["its claim exp is wrong", token({ exp: "never" })],
  ["its claim iss is wrong", token({ iss: `${url}/other` })],
  ["it has no claim sub", token({ sub: undefined })],
  ["its subject is no text", token({ sub: "a".repeat(256) })],
  ["its signature is wrong", forger.token(nowSec, { sub: "ada" })],
  ["its signature is wrong", forger.token(nowSec, { sub: "ada" }, { jwk: parseKeySet(forger.keys)[0] })],
  ["its signature is wrong", token().replace(/\.[^.]+\./, `.${token({ sub: "root" }).split(".")[1]}.`)],
  ["the issuer has no key with its key id", token({}, { kid: "third" })],
  ["its algorithm is not an asymmetric one", token({}, { alg: "HS256" })],
  ["its algorithm is not an asymmetric one", token({}, { alg: "none" }).replace(/[^.]+$/, "")],
  ["it is no signed JWT", "one.two.three"],
])("refused: %s", async ([why, text]) => {
  const refusal = await verify(text).catch(String);
  expect(refusal).toContain(why);
  expect(refusal).not.toContain(text.split(".")[1]);
});

test("a token without an issuer is malformed, and so is a long one", async () => {
  for (const text of ["", token({ iss: 7 }), token({ more: "x".repeat(16_384) })])
    await expect(claimedIssuer(text)).rejects.toThrow(/no signed JWT/);
});

const settings = { name: "k8s", url, audience: "cfs", keys: "", keysUrl: "", ca: "" };
const shortKey = generateKeyPairSync("rsa", { modulusLength: 1_024 }).publicKey.export({ format: "jwk" });

test.for<[string, object]>([
  ["is no name", { name: "a b" }],
  ["an audience has", { audience: "" }],
  ["only from an https URL", { url: "kubernetes/serviceaccount" }],
  ["only from an https URL", { keysUrl: "ftp://127.0.0.1/keys" }],
  ["no password", { keysUrl: "https://a:b@localhost/keys" }],
  ["are not JSON", { keys: "<html>" }],
  ["no JWKS", { keys: "null" }],
  ["private or symmetric", { keys: '{"keys":[{"kty":"oct","k":"AA"}]}' }],
  ["include none of", { keys: JSON.stringify({ keys: [shortKey] }) }],
  ["32768 bytes", { keys: " ".repeat(32_769) }],
  ["never fetched", { keys: issuer.keys, keysUrl: url }],
  ["not certificates", { ca: "none" }],
])("settings are refused: %s", ([why, changed]) => {
  expect(() => checkedIssuer({ ...settings, ...changed })).toThrow(why);
});

test("an issuer with stored keys may have any name as its URL, and * ends a subject", () => {
  expect(checkedIssuer({ ...settings, url: "kubernetes/serviceaccount", keys: issuer.keys }).keys).toBe(issuer.keys);
  expect(["a:b", "a:*", "*", "a*b", "", "a\n"].map((one) => subjectProblem(one) === null)).toEqual([true, true, true, false, false, false]);
});
