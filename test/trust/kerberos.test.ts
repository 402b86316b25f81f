/** Tickets in place of tokens. Needs root, /dev/fuse, MIT Kerberos and libfaketime. */
import type { X509Certificate } from "node:crypto";
import { readFileSync, renameSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { renew, trustService } from "@cfs/api";
import type { EnrolByTicketReply, EnrolByTicketRequest, TrustService } from "@cfs/api";
import { enrolByTicket, OwnCertificate } from "@cfs/client";
import { mountAt, silentLogger, systemClock, systemRandom } from "@cfs/core";
import { queryMount } from "@cfs/mount";
import { offerTicket } from "@cfs/native";
import { callUnary, clusterSecurity, RpcServer, serveUnary, UnaryClient } from "@cfs/rpc";
import type { Address, Handlers } from "@cfs/rpc";
import { freePort, Kdc, MovableClock, whyNoKdc, whyNoMounts } from "@cfs/testkit";
import { createAuthority, createRequest, CredentialStore, ticketBinding, validityOf } from "@cfs/trust";
import type { ClientCredentials } from "@cfs/trust";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { patiently, Site } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";

const whyNot = whyNoMounts() ?? whyNoKdc();
if (whyNot !== null) console.warn(`mounts with Kerberos are not tested: ${whyNot}`);

const clock = systemClock();
const options = { timeoutMs: 60_000 };
const hourSec = 3600;
const stranger = { clock, security: { credentials: null, check: () => undefined } };
let site: Site;
let kdc: Kdc;
let date: MovableClock;
let server: Service;
let address: Address;
let httpPort: number;

const admin = (...words: string[]): Promise<string> => site.cfs("admin", ...words, "--server", `127.0.0.1:${server.port}`);
const saved = (home: string): ClientCredentials => new CredentialStore(site.directory(home)).all()[0] as ClientCredentials;
const send = (request: EnrolByTicketRequest): Promise<EnrolByTicketReply> =>
  callUnary(stranger, address, trustService.enrolByTicket, request, options);

async function start(): Promise<void> {
  site = new Site();
  [kdc, httpPort, date] = [await Kdc.start(), await freePort(), new MovableClock(join(site.base, "clock"))];
  address = { host: "127.0.0.1", port: await freePort() };
  for (const [name, value] of Object.entries(kdc.env)) vi.stubEnv(name, value);
  Object.assign(site.env, kdc.env, date.env);
  const flags = ["--data", site.directory("drive"), "--listen", `127.0.0.1:${address.port}`, "--http", `127.0.0.1:${httpPort}`];
  server = await site.start(["server", "init", ...flags, "--keytab", await kdc.keytab("cfs/files", "nfs/files"), "--json"], address.port);
  await admin("principal", "allow", "*@CFS.TEST", "--grant", "ids:1000-1999");
}

async function login(principal: string, ...flags: string[]): Promise<void> {
  vi.stubEnv("KRB5CCNAME", (await kdc.login(principal, ...flags)).KRB5CCNAME);
}

async function enrol(home: string, at: Address = address): Promise<ClientCredentials> {
  await enrolByTicket({ servers: [at], hosts: ["files"], home: site.directory(home), signal: new AbortController().signal });
  return saved(home);
}

async function newRequest(target = "cfs@files", isBound = true): Promise<EnrolByTicketRequest> {
  const chain: X509Certificate[] = [];
  await using _ = await UnaryClient.open(
    { clock, security: { credentials: null, check: (all) => void chain.push(...all) } },
    address,
    options,
  );
  const { request } = await createRequest();
  const { token } = await offerTicket(target, isBound ? { binding: ticketBinding(chain[0] ?? "", request) } : {});
  return { token, name: "test", certificateRequest: request, id: "", isRenewal: false };
}

/** Returns the count of the metric, after the error and the log have named the reason. */
async function refusals(reason: string, line: string, attempt: Promise<unknown>): Promise<number> {
  await expect(attempt).rejects.toThrow(`refused ${line}`);
  await expect.poll(() => server.log).toContain(`refused ${line}`);
  const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`, { headers: { connection: "close" } })).text();
  return Number(new RegExp(`^cfs_kerberos_refusals_total.*"${reason}".* (\\d+)$`, "m").exec(text)?.[1]);
}

async function workerPidOf(mountpoint: string): Promise<number> {
  const mount = mountAt(mountpoint);
  return vi.waitFor(async () => {
    const answer = mount && (await queryMount(mount));
    if (answer?.kind !== "answers" || answer.status.workerPid === undefined) throw new Error(`${mountpoint} does not answer`);
    return answer.status.workerPid;
  }, patiently);
}

/** A server of this test with a certificate of its own, and no keytab. */
async function otherServer(answer: typeof send): Promise<Address> {
  const credentials = { ...(await createAuthority(systemRandom(), "0".repeat(32), clock.wallTime().sec)), authorities: [] };
  const security = { credentials, meet: () => ({ identity: null, refusal: () => null, farewell: () => null }), failed: () => undefined };
  const handlers: Pick<Handlers<TrustService>, "enrolByTicket"> = { enrolByTicket: answer };
  const routes = serveUnary({ clock }, { enrolByTicket: trustService.enrolByTicket }, handlers);
  const rpc = await RpcServer.listen({ clock, security }, { host: "127.0.0.1", port: 0 }, { onConnection: () => undefined, routes });
  onTestFinished(() => rpc.close());
  return rpc.address;
}

describe.skipIf(whyNot !== null)("a cluster with a keytab", () => {
  beforeAll(start);
  afterAll(async () => {
    vi.unstubAllEnvs();
    await Promise.all([site[Symbol.asyncDispose](), kdc.close()]);
  });

  test("gives a short certificate with the grants of the rule, which only a ticket renews", async () => {
    await expect(enrol("ada")).rejects.toThrow(/^NO_KEY: this user gets no ticket for cfs\/files/);
    await login("ada", "-l", "20m");
    const first = await enrol("ada");
    expect([first.grants, (await enrol("ada")).id]).toEqual([["ids:1000-1999"], first.id]);
    expect(validityOf(first.certificate).untilSec - clock.wallTime().sec).toBeLessThan(hourSec / 2);
    await expect(renew({ clock }, [address], clusterSecurity(clock, first.clusterId, first), options)).rejects.toThrow(
      /needs a new ticket/,
    );
    await login("ada");
    const later = systemClock(() => ({ sec: validityOf(first.certificate).untilSec - 1, nsec: 0 }));
    await OwnCertificate.open({ clock: later, logger: silentLogger }, site.directory("ada"), address, options);
    expect(saved("ada").id).toBe(first.id);
    expect(validityOf(saved("ada").certificate).untilSec).toBeGreaterThan(validityOf(first.certificate).untilSec + hourSec / 2);
    await expect(enrol(".")).rejects.toThrow(/^EXISTS/);
  });

  test("refuses replayed, foreign, changed and unbound tickets, and principals without a rule", async () => {
    await login("ada");
    const [used, changed] = [await newRequest(), await newRequest()];
    await send(used);
    expect(await refusals("replayed", "a replayed", send(used))).toBe(1);
    expect(await refusals("foreign", "a foreign", send(await newRequest("nfs@files")))).toBe(1);
    const token = changed.token.map((byte, at) => (at === changed.token.length - 1 ? byte ^ 1 : byte));
    expect(await refusals("changed", "a changed", send({ ...changed, token }))).toBe(1);
    const unbound = "a ticket that was made for another";
    expect(await refusals("binding", unbound, send({ ...changed, certificateRequest: used.certificateRequest }))).toBe(1);
    expect(await refusals("binding", unbound, send(await newRequest("cfs@files", false)))).toBe(2);
    await login("ada/admin");
    expect(await refusals("principal", "a principal", enrol("other"))).toBe(1);
  });

  test("a client takes nothing from a server that passes its ticket on, or repeats an answer", async () => {
    await login("ada");
    await expect(enrol("misled", await otherServer(send))).rejects.toThrow(/made for another connection/);
    const reply = await send(await newRequest());
    await expect(enrol("misled", await otherServer(async () => reply))).rejects.toThrow(/has not proven that it is cfs\/files/);
    await expect(enrol("misled", await otherServer(async () => ({ ...reply, answer: new Uint8Array() })))).rejects.toThrow(
      /has not proven/,
    );
    expect(saved("misled")).toBeUndefined();
  });

  // The last one, because it moves the clock.
  test("a mount renews its certificate, waits while it has no ticket, and ends with its rule", async () => {
    // The mount of a tenant shows its certificate also to a server of its own machine.
    await site.cfs("mount", "--server", `127.0.0.1:${server.port}`, site.directory("all"));
    await mkdir(join(site.base, "all/team"));
    await site.cfs("umount", join(site.base, "all"));
    await admin("tenant", "create", "team", "--path", "/team");
    for (const flags of [[], ["--tenant", "team"]])
      await expect(admin("principal", "allow", "bob@CFS.TEST", ...flags)).rejects.toThrow("--grant ids:");
    await admin("principal", "allow", "bob@CFS.TEST", "--tenant", "team", "--grant", "root");
    const [{ KRB5CCNAME }, mount, log] = [await kdc.login("bob"), site.directory("mount"), join(site.base, "mount.log")];
    const flags = ["--kerberos", "--kerberos-host", "files", "--server", `127.0.0.1:${server.port}`, "--log", log];
    await site.start(["mount", ...flags, mount], 0, [`HOME=${site.directory("bob")}`, `KRB5CCNAME=${KRB5CCNAME}`]);
    const write = (text: string): Promise<void> => writeFile(join(mount, "file"), text, { flush: true, flag: "a" });
    const [first, tickets] = [saved("bob"), KRB5CCNAME.slice("FILE:".length)];
    await write("one");
    const workerPid = await workerPidOf(mount);
    renameSync(tickets, `${tickets}.away`);
    date.setAhead(2 * hourSec);
    await expect.poll(() => readFileSync(log, "utf8"), patiently).toContain("waits for a ticket");
    // The next worker finds a certificate that has ended, and must wait too.
    process.kill(workerPid, "SIGKILL");
    await expect.poll(() => readFileSync(log, "utf8"), patiently).toMatch(/takes over.*(waits for a ticket|process failed)/s);
    expect(readFileSync(log, "utf8")).not.toContain("process failed");
    const waiting = write(" two");
    renameSync(`${tickets}.away`, tickets);
    await waiting;
    expect([await readFile(join(mount, "file"), "utf8"), saved("bob").id]).toEqual(["one two", first.id]);
    expect(saved("bob").certificate).not.toBe(first.certificate);
    expect(await admin("principal", "list")).toMatch(/bob@CFS.TEST +allowed +root,tenant:team +1/);
    await login("ada", "-l", "20m");
    expect(await refusals("expired", "an expired ticket", enrol("ada"))).toBe(1);
    expect(await admin("principal", "deny", "bob@cfs.test")).toContain("no machine has lost access");
    expect(await admin("principal", "deny", "bob@CFS.TEST")).toContain("1 machine has lost access");
    await expect.poll(() => write("!").then(() => "written", String), patiently).not.toBe("written");
    const audit = readFileSync(join(site.base, "drive/audit.log"), "utf8");
    expect(audit).toMatch(/allow principal.*enrol by ticket[^\n]*of bob@CFS.TEST.*renew by ticket.*deny principal/s);
  });
});
