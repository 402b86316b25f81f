import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { ManualClock } from "@cfs/core/testing";
import { groupsOf, whyNoGroups } from "@cfs/trust";
import { TestIssuer } from "@cfs/trust/testing";
import { expect, onTestFinished, test } from "vitest";
import { ProviderClient } from "./provider-client.ts";

type Answer = (form: URLSearchParams, more: { authorization: string; token: (claims: object) => string }) => object;

/** `answer` stands for the device and the token endpoint. `suffix` is typed after the issuer. */
async function clientOf(answer: Answer, { suffix = "", secret = "", groupsClaim = "groups" } = {}): Promise<ProviderClient> {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}/realms/a`;
  const names = ["issuer", "authorization_endpoint", "token_endpoint", "device_authorization_endpoint", "jwks_uri"];
  const signer = new TestIssuer(issuer, "first", "RS256");
  const token = (claims: object): string => signer.token(Math.floor(Date.now() / 1000), { iat: 1, sub: "olga", ...claims });
  const document = {
    ...Object.fromEntries(names.map((name) => [name, issuer])),
    ...(JSON.parse(signer.keys) as object),
    token_endpoint_auth_methods_supported: ["client_secret_basic", "client_secret_post"],
  };
  server.on("request", (request, response) => {
    let form = "";
    request.on("data", (bytes) => (form += String(bytes)));
    request.on("end", () => {
      const body =
        form === "" ? document : answer(new URLSearchParams(form), { authorization: request.headers.authorization ?? "", token });
      response.writeHead("error" in body ? 400 : 200, { "content-type": "application/json" }).end(JSON.stringify(body));
    });
  });
  const settings = { clientId: "cfs", sealedSecret: "", groupsClaim, scopes: "openid", ca: "", mappings: [] };
  return ProviderClient.discover(new ManualClock(), { ...settings, issuer: issuer + suffix }, secret);
}

test("the device flow has PKCE if the provider demands it", async () => {
  const client = await clientOf((form) => {
    const proven = hash("sha256", form.get("code_verifier") ?? "", "base64url");
    if (form.has("device_code")) return { error: form.get("device_code") === proven ? "authorization_pending" : "invalid_grant" };
    if (form.get("code_challenge_method") !== "S256") return { error: "invalid_request" };
    return { device_code: form.get("code_challenge"), user_code: "A", verification_uri: "https://id.test", expires_in: 60 };
  });
  expect(await client.finishDevice((await client.beginDevice()).proof)).toBe("authorization_pending");
});

test.each([
  ["authorization_declined", "denied at the provider"],
  ["invalid_client", "refuses the client"],
])("%s is explained", async (error, text) => {
  await expect((await clientOf(() => ({ error }))).finishDevice({ device_code: "a" })).rejects.toThrow(text);
});

test("a slash too many gets the right issuer as its answer", async () => {
  await expect(clientOf(() => ({}), { suffix: "/" })).rejects.toThrow(/calls itself ".*\/realms\/a"/);
});

test("Google names its link in another way", async () => {
  const client = await clientOf(() => ({ device_code: "d", user_code: "A", verification_url: "https://id.test", expires_in: 60 }));
  expect((await client.beginDevice()).begun.verification_uri).toBe("https://id.test");
});

test("Authelia takes the secret only in the header, and has to refuse only once", async () => {
  let refusalCount = 0;
  const answer: Answer = (form, { authorization }) => {
    const isRight = !form.has("client_secret") && authorization === `Basic ${btoa("cfs:a-b%2B")}`;
    refusalCount += Number(!isRight);
    return { error: isRight ? "slow_down" : "invalid_client" };
  };
  const [client, proof] = [await clientOf(answer, { secret: "a-b+" }), { device_code: "a" }];
  expect([await client.finishDevice(proof), await client.finishDevice(proof), refusalCount]).toEqual(["slow_down", "slow_down", 1]);
  await expect((await clientOf(answer, { secret: "wrong" })).finishDevice(proof)).rejects.toThrow("refuses the client");
});

test.each(["invalid_grant", "invalid_client", "access_denied", "other"])(
  "%s has the reason of Entra ID, without secrets",
  async (error) => {
    const client = await clientOf(() => ({ error, error_description: "AADSTS1: s3cret and c0de\r\nTrace" }), { secret: "s3cret" });
    await expect(client.finishDevice({ device_code: "c0de" })).rejects.toThrow("the provider says: AADSTS1: ... and ... Trace");
  },
);

const roles = { azp: "cfs", realm_access: { roles: ["storage"] } };
test.for<[string, object, object | null, RegExp]>([
  ["realm_access.roles", {}, roles, /^storage$/],
  ["realm_access.roles", {}, { ...roles, sub: "other" }, /has no groups/],
  ["realm_access.roles", {}, { ...roles, azp: "other" }, /has no groups/],
  ["groups", { _claim_names: { groups: "src1" } }, null, /so many groups.*--groups-claim roles/],
  ["groups", { hd: "id.test", email: "olga@id.test" }, null, /one that it has: hd, email/],
  ["email", { email: "olga@id.test", email_verified: true }, null, /^olga@id.test$/],
  ["email", { email: "olga@id.test", email_verified: false }, null, /has no groups/],
])("the claim %s with the ID token %j and the access token %j", async ([groupsClaim, id, access, result]) => {
  const answer: Answer = (_, { token }) => ({ token_type: "bearer", id_token: token(id), access_token: access ? token(access) : "opaque" });
  const claims = await (await clientOf(answer, { groupsClaim })).finishDevice({ device_code: "a" });
  if (typeof claims === "string") throw new Error(claims);
  expect(groupsOf(claims, groupsClaim).join() || JSON.stringify(whyNoGroups(claims, groupsClaim))).toMatch(result);
});
