/** Needs openssl. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { silentLogger } from "@cfs/core";
import { TestIssuer } from "@cfs/trust/testing";
import { expect, onTestFinished, test } from "vitest";
import { IssuerKeys } from "./issuer-keys.ts";

const words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -keyout -";
const pem = execFileSync("openssl", words.split(" "), { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] });

async function bed() {
  const state = {
    nowMs: 0,
    count: 0,
    onLate: (): void => undefined,
    answer: (response: ServerResponse): unknown => response.end(own.keys),
  };
  const web = createServer({ key: pem, cert: pem }, (_, response) => void (state.count++, state.answer(response)));
  await once(web.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void web.close());
  const own = new TestIssuer(`https://127.0.0.1:${(web.address() as AddressInfo).port}`);
  const after = (_delayMs: number, call: () => void): (() => void) => ((state.onLate = call), () => undefined);
  const keys = new IssuerKeys({ clock: { monotonicMs: () => state.nowMs, after }, logger: silentLogger });
  const settings = { name: "a", url: own.url, audience: "cfs", keys: "", keysUrl: own.url, ca: pem };
  const idOf = (isKeyMissing = false, changed = {}): Promise<unknown> =>
    keys.of({ ...settings, ...changed }, isKeyMissing).then(([key]) => key?.["kid"], String);
  return { state, url: own.url, idOf };
}

test("keys are kept, are fetched again at a limited rate, and outlast an outage for three days", async () => {
  const { state, url, idOf } = await bed();
  expect([await Promise.all([idOf(), idOf(true)]), state.count]).toEqual([["first", "first"], 1]);
  state.answer = (response) => response.end(new TestIssuer(url, `at ${state.nowMs}`).keys);
  expect(await idOf(true)).toBe("first");
  state.nowMs = 10_000;
  expect([await idOf(), await idOf(true)]).toEqual(["first", "at 10000"]);
  state.nowMs = 610_000;
  expect(await idOf()).toBe("at 610000");
  state.answer = (response) => response.writeHead(503).end();
  state.nowMs += 258_800_000;
  expect(await idOf()).toBe("at 610000");
  state.nowMs += 400_000;
  expect([await idOf(), state.count]).toEqual([expect.stringContaining("status 503"), 5]);
});

test("a fetch fails with its reason", async () => {
  const { state, url, idOf } = await bed();
  expect(await idOf(false, { ca: "" })).toContain("self-signed certificate");
  const cases: [string, typeof state.answer][] = [
    ["status 302", (response) => response.writeHead(302, { location: url }).end()],
    ["another protocol", (response) => response.writeHead(101, { connection: "upgrade", upgrade: "other" }).end()],
    ["more than 262144 bytes", (response) => response.end(" ".repeat(300_000))],
    ["does not answer within 4 s", () => state.onLate()],
    ["is not JSON", (response) => response.end("<html>")],
    ['is of the issuer "other"', (response) => response.end(JSON.stringify({ issuer: "other", jwks_uri: url }))],
    ["names no https URL", (response) => response.end(JSON.stringify({ issuer: url, jwks_uri: url.replace("https", "http") }))],
  ];
  for (const [why, answer] of cases) {
    Object.assign(state, { answer, nowMs: state.nowMs + 10_000 });
    expect(await idOf(false, { keysUrl: "" })).toContain(why);
  }
});

test.for<[string, boolean]>([
  ["https://oidc.eks.eu-west-1.amazonaws.com/id/A", true],
  ["https://container.googleapis.com/v1/projects/a/locations/b/clusters/c", true],
  ["https://westus2.oic.prod-aks.azure.com/a/b/", true],
  ["https://container.googleapis.com.example.org/a", false],
  ["https://kubernetes.default.svc", false],
])("whether the stored keys of %s follow a rotation: %s", async ([url, follows]) => {
  const [old, next, state] = [new TestIssuer(url), new TestIssuer(url, "next"), { count: 0 }];
  const fetch = async (_: unknown, { pathname }: URL) => {
    state.count++;
    return {
      status: 200,
      type: "",
      text: pathname.endsWith("/keys") ? next.keys : JSON.stringify({ issuer: url, jwks_uri: `${url}/keys` }),
    };
  };
  const keys = new IssuerKeys({ clock: { monotonicMs: () => 0, after: () => () => undefined }, logger: silentLogger, fetch });
  const settings = { name: "a", url, audience: "cfs", keys: old.keys, keysUrl: "", ca: "" };
  const takes = async (by: TestIssuer) => (await keys.verify(by.token(0, { sub: "node" }), settings, 0).catch(String)) === "node";
  expect([await takes(old), state.count]).toEqual([true, 0]);
  expect([await takes(next), await takes(old), state.count]).toEqual([follows, !follows, follows ? 2 : 0]);
});
