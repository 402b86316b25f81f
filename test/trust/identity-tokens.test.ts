/** Identity tokens, and the grant `manage:PATH`. Needs root, /dev/fuse and libfaketime. */
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { mkdir, readFile, readlink, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { adminCalls, adminService, renew, serviceClient } from "@cfs/api";
import type { AuthorityListReply, Client } from "@cfs/api";
import { OwnCertificate } from "@cfs/client";
import { mountAt, silentLogger, systemClock } from "@cfs/core";
import { queryMount } from "@cfs/mount";
import { clusterSecurity, UnaryClient } from "@cfs/rpc";
import type { Address } from "@cfs/rpc";
import { freePort, MovableClock, whyNoMounts } from "@cfs/testkit";
import { CredentialStore, validityOf } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";
import { TestIssuer } from "@cfs/trust/testing";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { patiently, Site } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";

const whyNot = whyNoMounts();
if (whyNot !== null) console.warn(`identity tokens are not tested: ${whyNot}`);

const clock = systemClock();
const options = { timeoutMs: 60_000 };
const hourSec = 3600;
const fetched: string[] = [];
const web = createServer(({ url = "" }, response) => {
  fetched.push(url);
  response.end(url === "/keys" ? issuer.keys : JSON.stringify({ issuer: issuer.url, jwks_uri: `${issuer.url}/keys` }));
});
let site: Site;
let date: MovableClock;
let server: Service;
let address: Address;
let issuer: TestIssuer;
let serverFlags: string[];
let aheadSec = 0;

const at = (...names: string[]): string => join(site.base, ...names);
const admin = (...words: string[]): Promise<string> => site.cfs("admin", ...words, "--server", `127.0.0.1:${address.port}`);
const saved = (home: string): ClientCredentials => new CredentialStore(at(home)).all()[0] as ClientCredentials;
const audit = (): string => readFileSync(at("drive/audit.log"), "utf8");
const project = (claims: object, by = issuer): void => writeFileSync(at("token"), by.token(clock.wallTime().sec + aheadSec, claims));

async function fingerprints(...words: string[]): Promise<string[]> {
  return (JSON.parse(await admin("authority", ...words, "--json")) as AuthorityListReply).authorities.map((one) => one.fingerprint);
}

async function start(): Promise<void> {
  site = new Site();
  date = new MovableClock(at("clock"));
  address = { host: "127.0.0.1", port: await freePort() };
  await once(web.listen(0, "127.0.0.1"), "listening");
  issuer = new TestIssuer(`http://127.0.0.1:${(web.address() as AddressInfo).port}`);
  Object.assign(site.env, date.env);
  const flags = ["--data", site.directory("drive"), "--listen", `127.0.0.1:${address.port}`, "--http", `127.0.0.1:${await freePort()}`];
  serverFlags = [...flags, "--no-index", "--json"];
  server = await site.start(["server", "init", ...serverFlags, "--shards", "2"], address.port);
  await admin("issuer", "set", "k8s", "--url", issuer.url, "--audience", "cfs");
  await admin("issuer", "allow", "k8s", "cfs:*", "--grant", "root", "--grant", "manage:/k8s");
  writeFileSync(at("authority"), `${(await fingerprints("list")).join()}\n`);
  vi.stubEnv("CFS_IDENTITY_TOKEN_FILE", at("token"));
  vi.stubEnv("CFS_AUTHORITY_FILE", at("authority"));
  await site.cfs("mount", "--server", `127.0.0.1:${address.port}`, site.directory("all"));
  for (const path of ["k8s/a", "k8s-other/a", "team"]) await mkdir(at("all", path), { recursive: true });
  await symlink("../k8s-other", at("all/k8s/link"));
}

/** As every client begins. */
async function enrol(home: string, own = clock): Promise<ClientCredentials> {
  await OwnCertificate.open({ clock: own, logger: silentLogger }, site.directory(home), address, options);
  return saved(home);
}

async function callsOf(home: string) {
  const client = await UnaryClient.open({ clock, security: clusterSecurity(clock, saved(home).clusterId, saved(home)) }, address, options);
  const calls = serviceClient({ client, signal: new AbortController().signal }, adminService, adminCalls);
  return { ...calls, [Symbol.asyncDispose]: () => client[Symbol.asyncDispose]() };
}

function statusOf(mountpoint: string) {
  const mount = mountAt(mountpoint);
  return vi.waitFor(async () => {
    const answer = mount && (await queryMount(mount));
    if (answer?.kind !== "answers" || answer.status.workerPid === undefined) throw new Error(`${mountpoint} does not answer`);
    return { ...answer.status, workerPid: answer.status.workerPid };
  }, patiently);
}

describe.skipIf(whyNot !== null)("a cluster with an issuer", () => {
  beforeAll(start);
  afterAll(async () => {
    vi.unstubAllEnvs();
    web.close();
    await site[Symbol.asyncDispose]();
  });

  test("gives each machine a short certificate of its own, which only a token renews", async () => {
    project({ sub: "cfs:node" });
    const [first, second] = [await enrol("one"), await enrol("two")];
    expect([first.grants, first.id === second.id, await enrol("one")]).toEqual([["manage:/k8s", "root"], false, first]);
    const { untilSec } = validityOf(first.certificate);
    expect(untilSec).toBeLessThanOrEqual(clock.wallTime().sec + hourSec);
    await expect(renew({ clock }, [address], clusterSecurity(clock, first.clusterId, first), options)).rejects.toThrow(
      /new identity token/,
    );
    const renewed = await enrol(
      "one",
      systemClock(() => ({ sec: untilSec - 1, nsec: 0 })),
    );
    expect([renewed.id, renewed.key === first.key]).toEqual([first.id, false]);
    expect(fetched).toEqual(["/.well-known/openid-configuration", "/keys"]);
    await admin("client", "revoke", first.id);
    expect([(await enrol("one")).id === first.id, (await enrol("two")).id]).toEqual([false, second.id]);
  });

  test("a certificate from other servers leads no machine back to them", async () => {
    await enrol("moved");
    // No server is there. In this form, the address counts as that of another machine.
    const elsewhere = { host: "::ffff:127.0.0.1", port: await freePort() };
    await expect(OwnCertificate.open({ clock, logger: silentLogger }, at("moved"), elsewhere, options)).rejects.toThrow(
      `${elsewhere.port}`,
    );
  });

  test("refuses bad tokens with the reason, and audits that without the token", async () => {
    const nowSec = clock.wallTime().sec;
    const cases: [string, object, TestIssuer?][] = [
      ["it is for the audience", { aud: "api" }],
      ["it expired at", { exp: nowSec - hourSec }],
      ["it is not valid before", { nbf: nowSec + hourSec }],
      ["it has no expiry", { exp: undefined }],
      ["the cluster does not know its issuer", { iss: `${issuer.url}/other` }],
      ["its signature is wrong", {}, new TestIssuer(issuer.url)],
      ["no rule of the issuer k8s allows its subject", { sub: "other" }],
    ];
    for (const [why, claims, by] of cases) {
      project({ sub: "cfs:node", ...claims }, by);
      await expect(enrol("refused")).rejects.toThrow(why);
      await expect.poll(audit, patiently).toContain(why);
    }
    expect(audit() + server.log).not.toContain("eyJ");
    expect([saved("refused"), fetched.length]).toEqual([undefined, 2]);
  });

  test("fetches a new key of the issuer, but not for each token, and takes stored keys", async () => {
    issuer = new TestIssuer(issuer.url, "second");
    project({ sub: "cfs:node" });
    await vi.waitFor(() => enrol("new key"), { ...patiently, interval: 1_000 });
    expect(fetched.length).toBe(4);
    const [other, missing] = [new TestIssuer(issuer.url, "other"), `http://127.0.0.1:${await freePort()}`];
    writeFileSync(at("jwks"), other.keys);
    await admin("issuer", "set", "other", "--url", other.url, "--audience", "cfs", "--keys", at("jwks"));
    await admin("issuer", "allow", "other", "cfs:node");
    project({ sub: "cfs:node" }, other);
    expect((await enrol("other")).grants).toEqual([]);
    expect(await admin("issuer", "remove", "other")).toContain("1 machine has lost access");
    expect(await admin("issuer", "remove", "other")).toContain("there is no issuer other");
    await expect(enrol("other")).rejects.toThrow("no key with its key id");
    await admin("issuer", "set", "gone", "--url", missing, "--audience", "cfs", "--keys-url", missing);
    project({ sub: "cfs:node", iss: missing });
    await expect(enrol("other")).rejects.toThrow(/keys of the issuer gone cannot be fetched.*ECONNREFUSED/);
  });

  test("a manager reaches only what is below its directory", async () => {
    await using manager = await callsOf("two");
    await using all = await callsOf(".");
    const limit = { set: ["quota.bytes=1G"], unset: [], mayShorten: false };
    for (const [calls, name] of [[manager, "k8s"] as const, [all, "k8s-other"] as const]) {
      await calls.policySet({ ...limit, path: `/${name}/a` });
      await calls.snapshotCreate({ name, path: `/${name}/a` });
    }
    for (const path of ["/k8s", "/k8s/.", "/k8s/a/../../k8s-other", "/k8s-other/a", String.raw`/k8s/\x2e`, "/k8s/link", "/k8s/link/a"]) {
      const refusal = path.includes("link") ? /is not a directory/ : /manages only what is below/;
      await expect(manager.policySet({ ...limit, path })).rejects.toThrow(refusal);
      await expect(manager.policyShow({ path })).rejects.toThrow(refusal);
      await expect(manager.snapshotCreate({ name: "more", path })).rejects.toThrow(refusal);
      await expect(manager.treeDiscard({ path })).rejects.toThrow(refusal);
    }
    const unlock = { path: "/k8s/a", set: [], unset: ["retention"], mayShorten: true };
    await manager.policySet({ ...limit, path: "/k8s/a", set: ["retention=1d"] });
    await expect(manager.policySet(unlock)).rejects.toThrow(/retention/);
    await all.policySet(unlock);
    const page = { target: null, after: "", onlyFullest: false };
    const lists = [(await manager.quotaList(page)).quotas, (await manager.snapshotList({ waitMs: 0 })).snapshots];
    expect(lists.flat().map(({ path }) => path)).toEqual(["/k8s/a", "/k8s/a"]);
    await expect(manager.quotaList({ ...page, target: { kind: "user", id: 5, path: "/k8s/a" } })).rejects.toThrow(/manages only/);
    await expect(manager.quotaRemove({ target: { kind: "directory", id: 0, path: "/k8s/a" } })).rejects.toThrow(
      "may not do this (remove quota)",
    );
    await expect(manager.snapshotDelete({ name: "k8s-other", below: "/" })).rejects.toThrow(/manages only/);
    await manager.snapshotDelete({ name: "k8s" });
    expect((await manager.treeDiscard({ path: "/k8s/a" })).path).toBe("/k8s/a");
    const { clientId: client } = (await manager.clientList({})).clients[0] as Client;
    await expect(manager.clientEvict({ client, onlyIfAway: false })).rejects.toThrow(/is connected/);
    const { pid, workerPid } = await statusOf(at("all"));
    for (const one of [pid, workerPid]) process.kill(one, "SIGKILL");
    await vi.waitFor(() => manager.clientEvict({ client }), { ...patiently, interval: 1_000 });
    expect((await all.clientList({})).clients).toEqual([]);
    expect(await admin("token", "create", "--client", "--grant", "manage:/k8s", "--json")).toContain("manage:/k8s");
  });

  test("a client sends its token only to the named authority, and follows a rotation", async () => {
    project({ sub: "cfs:node" });
    await admin("authority", "add");
    await enrol("rotated");
    const [next = ""] = await vi.waitFor(() => fingerprints("switch", "--force"), patiently);
    await vi.waitFor(() => fingerprints("retire", "--force"), patiently);
    await expect(enrol("late")).rejects.toThrow("the identity token was not sent");
    const own = await OwnCertificate.open({ clock, logger: silentLogger }, at("rotated"), address, options).catch(String);
    expect(own).toBeInstanceOf(OwnCertificate);
    writeFileSync(at("authority"), `${readFileSync(at("authority"), "utf8")}${next}\n`);
    expect([(await enrol("late")).grants, (await enrol("two")).grants]).toEqual([saved("one").grants, saved("one").grants]);
  });

  // The last one, because it moves the clock.
  test("a mount keeps its session and its changes without its certificate, and ends with its rule", async () => {
    // The mount of a tenant shows its certificate also to a server of its own machine.
    await admin("tenant", "create", "team", "--path", "/team");
    await admin("issuer", "allow", "k8s", "team", "--tenant", "team", "--grant", "root");
    project({ sub: "team" });
    const [mount, log] = [site.directory("mount"), (): string => readFileSync(at("mount.log"), "utf8")];
    const variables = [`HOME=${site.directory("pod")}`, `CFS_IDENTITY_TOKEN_FILE=${at("token")}`, `CFS_AUTHORITY_FILE=${at("authority")}`];
    await site.start(["mount", "--server", `127.0.0.1:${address.port}`, "--log", at("mount.log"), mount], 0, variables);
    const write = (text: string): Promise<void> => writeFile(join(mount, "file"), text, { flush: true, flag: "a" });
    const sessions = async (): Promise<string[]> =>
      (JSON.parse(await admin("client", "list", "--json")) as { clients: Client[] }).clients.map(({ clientId }) => clientId);
    await write("one");
    const [first, session] = [saved("pod"), await sessions()];

    // Its token has expired too, and the cluster forgets its enrolment.
    date.setAhead((aheadSec = 3 * hourSec));
    await expect.poll(log, patiently).toContain("waits for an identity token");
    await admin("issuer", "allow", "k8s", "any-change");
    const second = write(" two");
    project({ sub: "team" });
    await second;
    expect(saved("pod").id).not.toBe(first.id);

    // The server never gets this change. The next worker has an empty home, and no token at first.
    const { workerPid } = await statusOf(mount);
    // The mount then holds the directory, and needs no server for the next link.
    await mkdir(join(mount, "own"));
    await symlink("file", join(mount, "own/first"));
    process.kill(server.pid, "SIGSTOP");
    await symlink("file", join(mount, "own/unsent"));
    await server.stop("SIGKILL");
    for (const path of ["pod/.cfs", "token"]) rmSync(at(path), { recursive: true });
    process.kill(workerPid, "SIGKILL");
    server = await site.start(["server", "start", ...serverFlags], address.port);
    await expect.poll(log, patiently).toContain("token cannot be read");
    project({ sub: "team" });
    await write(" three");
    expect(await readlink(join(mount, "own/unsent"))).toBe("file");
    expect([await readFile(join(mount, "file"), "utf8"), await sessions()]).toEqual(["one two three", session]);

    expect(await admin("issuer", "list")).toMatch(/k8s +team +allowed +root,tenant:team +2/);
    expect(await admin("issuer", "deny", "k8s", "team")).toContain("2 machines have lost access");
    await expect.poll(() => write("!").then(() => "written", String), patiently).not.toBe("written");
    expect(audit()).toMatch(/set issuer.*allow subject.*enrol by identity token[^\n]*of team at k8s.*deny subject/s);
  });
});
