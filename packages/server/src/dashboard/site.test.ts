import { request as plainRequest } from "node:http";
import type { IncomingMessage } from "node:http";
import { request as secureRequest } from "node:https";
import { connect } from "node:net";
import { once } from "node:events";
import type { AdminService, DashboardLinkRequest } from "@cfs/api";
import { CfsError, defects, silentLogger, systemRandom } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { CallContext, Handlers } from "@cfs/rpc";
import { createAuthority } from "@cfs/trust";
import type { PeerIdentity } from "@cfs/trust";
import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { HttpServer } from "../http/http-server.ts";
import { transferCalls } from "./transfer-routes.ts";
import { browserCalls, jsonCall, requestBytesMax } from "./json-call.ts";
import { linkHandlers, originOf } from "./links.ts";
import type { LinkParts } from "./links.ts";
import { entriesMax, linkMs, signInMs, SignIns } from "./sign-ins.ts";
import { DashboardSite } from "./site.ts";

const admin: PeerIdentity = { role: "client", id: "a".repeat(32), grants: ["admin"] };
type Headers = Record<string, string>;

async function serve({ hasTrust = true } = {}) {
  const clock = new ManualClock();
  const secrets = await createAuthority(systemRandom(), "c".repeat(32), 1e9);
  const cluster = { label: "first", secrets, standing: vi.fn<() => CfsError | null>(() => null) };
  const audit = { write: vi.fn<() => Promise<void>>() };
  const trust = hasTrust
    ? ({ cluster, audit, logins: { settings: {} }, check: { reject: () => undefined } } as unknown as LinkParts["trust"])
    : null;
  const parts = { clock, logger: silentLogger, signIns: new SignIns(clock), trust };
  const handler = vi.fn<() => Promise<object>>(async () => ({ details: {} }));
  const calls = new Proxy({}, { get: () => handler }) as Handlers<AdminService>;
  const files = new Map([["index.html", { type: "text/html", tag: '"1"', bytes: Buffer.from("page") }]]);
  const server = await HttpServer.listen(
    {
      metrics: { contentType: "text/plain", text: async () => "figures" },
      health: () => ({ level: "ok", warnings: [], fatal: null }) as never,
      logger: silentLogger,
      site: new DashboardSite({
        ...parts,
        calls,
        trustCalls: calls as never,
        courier: calls as never,
        files,
        nodeId: "1".repeat(32),
        address: () => "127.0.0.1:1",
      }),
      certificate: hasTrust ? () => secrets : undefined,
    },
    { host: "127.0.0.1", port: 0 },
  );
  onTestFinished(() => server.close());
  const host = `127.0.0.1:${server.address.port}`;
  const ask = async (path: string, headers: Headers = {}, body?: string, isSecure = false) => {
    const origin = `${isSecure ? "https" : "http"}://${headers["host"] ?? host}`;
    const options = { ...server.address, path, method: body === undefined ? "GET" : "POST", headers: { origin, ...headers }, agent: false };
    const request = isSecure ? secureRequest({ ...options, rejectUnauthorized: false }) : plainRequest(options);
    const [response] = (await once(request.end(body), "response")) as [IncomingMessage];
    return { status: response.statusCode, headers: response.headers, text: (await response.toArray()).join("") };
  };
  const link = async (identity: PeerIdentity | null = admin, visitor: DashboardLinkRequest["visitor"] = null): Promise<string> => {
    const context = { signal: new AbortController().signal, peer: "", isForwarded: false, identity };
    return new URL((await linkHandlers(parts, { http: server.address, advertise: [] }).link({ visitor }, context)).url).hash.slice(1);
  };
  const trySignIn = (secret: string, isSecure = false) => ask("/dashboard/api/sign-in", {}, JSON.stringify({ secret }), isSecure);
  const signIn = async (secret?: string) => {
    const { headers, text } = await trySignIn(secret ?? (await link()));
    return { cookie: headers["set-cookie"]?.[0]?.split(";")[0] ?? "", "x-cfs-proof": (JSON.parse(text) as { proof: string }).proof };
  };
  const status = async (headers: Headers, name = "clientList", body = "{}") => (await ask(`/dashboard/api/${name}`, headers, body)).status;
  return { clock, cluster, audit, handler, server, ask, link, trySignIn, signIn, status };
}

test("without a sign-in, only the page, the address, health and metrics are served", async () => {
  const { ask, status, handler } = await serve();
  for (const name of [...browserCalls, "spare-links", "issuers", "sign-out", ...transferCalls, "upload-piece"])
    expect(await status({}, name), name).toBe(401);
  expect(handler).not.toHaveBeenCalled();
  const page = await ask("/dashboard/servers");
  expect(page).toMatchObject({ status: 200, text: "page", headers: { "referrer-policy": "no-referrer" } });
  expect(page.headers["content-security-policy"]).toMatch(/^default-src 'none'; script-src 'self'; style-src 'self';/);
  expect((await ask("/dashboard/", { "if-none-match": '"1"' })).status).toBe(304);
  expect((await ask("/dashboard/../../package.json")).status).toBe(404);
  expect((await ask("/")).headers.location).toBe("/dashboard/");
  for (const isSecure of [false, true]) expect((await ask("/metrics", { host: "n1.test" }, undefined, isSecure)).text).toBe("figures");
});

test("a link works once and for a while; a sign-in needs both secrets, and ends", async () => {
  const { clock, audit, link, trySignIn, signIn, status } = await serve();
  const [secret, late] = [await link(), await link()];
  const both = await signIn(secret);
  expect(audit.write).toHaveBeenCalledWith(expect.objectContaining({ did: "sign in" }));
  expect((await trySignIn(secret)).status).toBe(401);
  expect([await status(both), await status({ ...both, cookie: "" }), await status({ ...both, "x-cfs-proof": "" })]).toEqual([
    200, 401, 401,
  ]);
  const other = await signIn();
  expect([await status(other, "sign-out"), await status(other)]).toEqual([200, 401]);
  clock.advance(linkMs);
  expect([(await trySignIn(late)).status, await status(both)]).toEqual([401, 200]);
  clock.advance(signInMs - linkMs);
  expect(await status(both)).toBe(401);
});

test("the cookie is hidden from scripts, other sites and, with TLS, from plain HTTP", async () => {
  const { link, trySignIn } = await serve();
  expect((await trySignIn(await link())).headers["set-cookie"]?.[0]).toMatch(/^cfs-.*; HttpOnly; SameSite=Strict$/);
  expect((await trySignIn(await link(), true)).headers["set-cookie"]?.[0]).toMatch(/^__Secure-.*; HttpOnly; SameSite=Strict; Secure$/);
});

test("other origins, other host names and calls that are not for browsers are refused", async () => {
  const { ask, signIn, status, handler } = await serve();
  const both = await signIn();
  for (const origin of ["http://127.0.0.1:1", "null", ""]) expect(await status({ ...both, origin }, "snapshotDelete")).toBe(403);
  expect((await ask("/dashboard/api/status", both)).status).toBe(405);
  for (const host of ["n1.test:9401", "127.0.0.1.test", "localhost.test"])
    expect((await ask("/dashboard/api/status", { ...both, host }, "{}")).headers.location).toBe(`https://${host}/dashboard/`);
  expect(await status({ ...both, host: "a/b@c" })).toBe(400);
  for (const name of ["shutdown", "keyFetch", "enrol", "constructor"]) expect(await status(both, name)).toBe(404);
  expect(handler).not.toHaveBeenCalled();
  expect((await (await serve({ hasTrust: false })).ask("/dashboard/", { host: "n1.test" })).status).toBe(403);
});

test("a field of the wrong type or name is refused, and not converted", async () => {
  const { signIn, status, handler } = await serve();
  const both = await signIn();
  const numbers = ["1", 1.5, -1, 2 ** 32 + 1, null, [1]].map((number) => ({ number }));
  for (const body of [...numbers, { force: "false" }, { dryRun: true }, { others: 2 }, { others: [[2]] }, { constructor: 1 }])
    expect(await status(both, "nodeRemove", JSON.stringify(body)), JSON.stringify(body)).toBe(400);
  for (const body of [{ name: 1 }, { name: "\ud800" }, { limits: { weight: "1" } }, { limits: { rate: 1 } }])
    expect(await status(both, "tenantSet", JSON.stringify(body)), JSON.stringify(body)).toBe(400);
  expect(await status(both, "tokenCreate", '{"role":"node"}')).toBe(400);
  expect(handler).not.toHaveBeenCalled();
  expect(await status(both, "nodeRemove", '{"number":1,"force":false,"others":[2]}')).toBe(200);
  expect(await status(both, "tokenCreate", '{"role":"ROLE_NODE"}')).toBe(200);
});

test.each([
  ["keyList", true, 15_000],
  ["keyRevoke", false, 15_000],
  ["siteResolve", false, 180_000],
])("%s ends with its browser: %s, and else after %i ms", async (name, endsWithBrowser, limitMs) => {
  const clock = new ManualClock();
  const handler = vi.fn<(request: object, context: CallContext) => Promise<never>>(() => new Promise(() => undefined));
  const context = { signal: AbortSignal.abort(), peer: "", isForwarded: false, identity: admin };
  const calling = jsonCall({ clock, trust: null, calls: { [name]: handler } as never }, name, {}, context);
  clock.advance(limitMs - 1);
  expect(handler.mock.lastCall?.[1].signal.aborted).toBe(endsWithBrowser);
  clock.advance(1);
  await expect(calling).rejects.toMatchObject({ code: "TIMED_OUT" });
});

test("a revocation or a new authority ends access at once", async () => {
  const { cluster, link, trySignIn, signIn, status } = await serve();
  const [both, unused] = [await signIn(), await link()];
  cluster.standing.mockReturnValue(new CfsError("KEY_REVOKED", "revoked"));
  expect([await status(both), (await trySignIn(unused)).status]).toEqual([401, 401]);
  cluster.standing.mockReturnValue(null);
  cluster.label = "second";
  expect(await status(both)).toBe(401);
});

test("only a server gets links for others, with their roles and their remaining time", async () => {
  const { clock, link, signIn, status } = await serve();
  const visitor = { id: admin.id, grants: ["root"], remainingMs: 1_000 };
  await expect(link(admin, visitor)).rejects.toThrow("only a server");
  const both = await signIn(await link({ ...admin, role: "node" }, visitor));
  expect([await status(both, "nodeList"), await status(both, "clientList"), await status(both, "issuers")]).toEqual([200, 403, 403]);
  clock.advance(1_000);
  expect(await status(both, "nodeList")).toBe(401);
});

test("any request gets an answer, and none is a defect", async () => {
  const { server, ask, signIn, status } = await serve();
  const [both, before, onDefect] = [await signIn(), defects.onDefect, vi.fn<() => void>()];
  defects.onDefect = onDefect;
  onTestFinished(() => void (defects.onDefect = before));
  const fields = fc.dictionary(fc.constantFrom("waitMs", "secret", "parameters", "path", "caller", "__proto__"), fc.jsonValue());
  const bodies = fc.oneof(
    fc.string(),
    fc.json(),
    fields.map((value) => JSON.stringify(value)),
  );
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...browserCalls, "sign-in"), bodies, async (name, body) => {
      expect(await status(both, name, body)).toBeOneOf([200, 400, 401]);
    }),
    { numRuns: 200 },
  );
  expect(await status(both, "snapshotList", '{"waitMs":60001}')).toBe(400);
  expect(await status({ ...both, "content-length": String(requestBytesMax + 1) })).toBe(400);
  // No byte, half a handshake, and a broken one.
  for (const bytes of [[], [22], [22, 3, 1, 0, 4, 9, 9, 9, 9]])
    await once(connect(server.address).end(Buffer.from(bytes)).resume(), "close");
  expect((await ask("/healthz")).status).toBe(200);
  expect(onDefect).not.toHaveBeenCalled();
});

test("a call that the coordinator does not know is no lack of rights", async () => {
  const { ask, signIn, handler } = await serve();
  handler.mockRejectedValue(new CfsError("NOT_PERMITTED", "server n1:9400: node f93cba07 may not call /cfs.v1.Admin/HostList"));
  expect((await ask("/dashboard/api/hostList", await signIn(), "{}")).text).toMatch(/NOT_IMPLEMENTED.*older release/);
});

test("the oldest link gives way to a new one", () => {
  const signIns = new SignIns(new ManualClock());
  const links = Array.from({ length: entriesMax + 1 }, () => signIns.newLink({ identity: null, keyring: "", untilMs: Infinity }));
  expect(links.filter((secret) => signIns.useLink(secret) === null)).toEqual(links.slice(0, 1));
});

test.each([
  ["127.0.0.1", true, "http://127.0.0.1:9401"],
  ["::1", true, "http://[::1]:9401"],
  ["0.0.0.0", true, "https://n1.test:9401"],
  ["192.0.2.1", true, "https://192.0.2.1:9401"],
  ["0.0.0.0", false, "http://127.0.0.1:9401"],
  ["192.0.2.1", false, null],
])("--http %s, with certificates %s, has its dashboard at %s", (host, hasTls, origin) => {
  expect(originOf({ host, port: 9401 }, [{ host: "n1.test", port: 9400 }], hasTls)).toBe(origin);
});
