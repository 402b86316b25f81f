import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { ManualClock } from "@cfs/core/testing";
import { expect, onTestFinished, test } from "vitest";
import { ProviderClient } from "./provider-client.ts";

/** `answer` stands for the device and the token endpoint. `suffix` is typed after the issuer. */
async function clientOf(answer: (form: URLSearchParams) => object, suffix: string = ""): Promise<ProviderClient> {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}/realms/a`;
  const names = ["issuer", "authorization_endpoint", "token_endpoint", "device_authorization_endpoint", "jwks_uri"];
  server.on("request", (request, response) => {
    let form = "";
    request.on("data", (bytes) => (form += String(bytes)));
    request.on("end", () => {
      const body = form === "" ? Object.fromEntries(names.map((name) => [name, issuer])) : answer(new URLSearchParams(form));
      response.writeHead("error" in body ? 400 : 200, { "content-type": "application/json" }).end(JSON.stringify(body));
    });
  });
  const settings = { clientId: "cfs", sealedSecret: "", groupsClaim: "groups", scopes: "openid", ca: "", mappings: [] };
  return ProviderClient.discover(new ManualClock(), { ...settings, issuer: issuer + suffix }, "");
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
  await expect(clientOf(() => ({}), "/")).rejects.toThrow(/calls itself ".*\/realms\/a"/);
});
