/** People sign in at a real provider, in Chromium and at a terminal. Needs root and /dev/fuse. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import type { LoginProviderShowReply, PersonListReply } from "@cfs/api";
import { freePort, programArguments } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "../insight/browser.ts";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { S3Site } from "../s3/site.ts";
import { whySkipped } from "../settings.ts";
import { answerProvider, signIn, TestProvider } from "./provider.ts";

const clientSecret = "canary-of-the-client";
const accounts = { ada: ["staff", "cn=admins"], olga: ["staff", "storage"], vic: ["staff"], tom: ["team"], nina: ["<b>sales"] };
const mappings = ["storage=operator", "staff=viewer", "cn=admins=admin", "team=tenant-admin:a"];
const owner = new AsyncDisposableStack();
let site: S3Site;
let server: Service;
let restart: () => Promise<Service>;
let provider: TestProvider;
let first: string;
let second: string;
let shown: LoginProviderShowReply;

const expectHeading = (page: Page, name: string): Promise<void> => page.getByRole("heading", { name, exact: true }).waitFor();
const adminText = (verb: string): Promise<string> => site.cfs("admin", verb, "--server", site.address);
const listed = async (): Promise<string[]> => (await site.admin<PersonListReply>("person list")).logins.map(({ name }) => name);

function cfsIn(home: string, line: string): Promise<CommandResult> {
  return site.run(`HOME=${home}`, process.execPath, ...programArguments([...line.split(" "), "--server", site.address]));
}

function setProvider(maps: readonly string[]): Promise<LoginProviderShowReply> {
  return site.admin(
    `login-provider set ${provider.flags.join(" ")} --client-secret-file ${site.base}/secret --map ${maps.join(" --map ")}`,
  );
}

/** As the page itself would. */
function call<Reply>(page: Page, name: string, request: object = {}): Promise<Reply> {
  return page.evaluate(
    async ({ path, body }) => {
      const headers = { "x-cfs-proof": localStorage.getItem("cfs-proof") ?? "" };
      return (await fetch(path, { method: "POST", headers, body, referrerPolicy: "strict-origin" })).json() as Promise<Reply>;
    },
    { path: `/dashboard/api/${name}`, body: JSON.stringify(request) },
  );
}

async function signedIn(browser: Browser, account: string | null, url: string = first): Promise<Page> {
  const { page, troubles } = await openTab(browser, url);
  await signIn(page, account);
  expect(troubles).toEqual([]);
  return page;
}

/** Returns what the command has printed. */
async function logIn(browser: Browser, home: string, account: string | null, ...flags: readonly string[]): Promise<string> {
  const child = spawn(process.execPath, programArguments(["login", "--server", site.address, ...flags]), {
    env: { ...site.env, HOME: home },
  });
  const closed = once(child, "close");
  let text = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (text += String(bytes)));
  await expect.poll(() => text, patiently).toContain("confirm the code");
  const { page } = await openTab(browser, /http:\S+/.exec(text)?.[0] ?? "");
  await page.getByRole("button", { name: "Confirm" }).click();
  await answerProvider(page, account);
  await closed;
  return text;
}

async function rolesAndTheirEnd(): Promise<void> {
  const browser = await openBrowser();
  const olga = await signedIn(browser, "olga", `${first}/dashboard/snapshots`);
  expect(olga.url()).toBe(`${first}/dashboard/snapshots`);
  expect(await call(olga, "me")).toMatchObject({ name: "olga@example.org", role: "operator" });
  expect(await call(olga, "personList")).toMatchObject({ code: "NOT_PERMITTED" });
  const tom = await signedIn(browser, "tom");
  expect(await call(tom, "me")).toMatchObject({ role: "tenant-admin", tenant: { name: "a" } });
  await setProvider(mappings.slice(1));
  await expectHeading(olga, "Your access was revoked");
  await setProvider(mappings);
  expect(await call(olga, "me")).toMatchObject({ code: "KEY_REVOKED" });

  const ada = await signedIn(browser, "ada", `${first}/dashboard/access`);
  await expectText(ada, "Login provider", /cn=admins\s+admin[^]*tom@example.org\s+id-tom\s+tenant-admin:a/);
  await expectAccessible(ada);
  await ada.getByRole("button", { name: "Revoke the logins of tom@example.org" }).click();
  await ada.getByRole("dialog").getByRole("button", { name: "Revoke" }).click();
  await expectHeading(tom, "Your access was revoked");
  const audit = await adminText("audit");
  expect(audit).toMatch(/olga@example.org \[subject id-olga\] at \S+ +Trust\/PersonList +dashboard +NOT_PERMITTED/);
  expect(audit).toMatch(/ada@example.org \[subject id-ada\] at \S+ +revoke person +id-tom +ok/);
}

async function refusals(): Promise<void> {
  const browser = await openBrowser();
  const nina = await signedIn(browser, "nina");
  await expectHeading(nina, "You have no role here");
  await expectAccessible(nina);
  expect(await adminText("audit")).toMatch(/nina@example.org \[subject id-nina\] at \S+ +sign in +dashboard +NOT_PERMITTED.*<b>sales/);
  // The provider still knows nina, and must ask for the account anyway.
  await signIn(nina, null);
  await expectHeading(nina, "The sign-in was denied");
  await site.admin("person deny --subject id-eve");
  await expectHeading(await signedIn(browser, "eve"), "Your access was revoked");
  provider.isAway = true;
  onTestFinished(() => void (provider.isAway = false));
  await nina.getByRole("button", { name: /^Sign in with/ }).click();
  await expectHeading(nina, "The login provider does not answer");
  await expect(setProvider(["staff=admin"])).rejects.toThrow("check --issuer");
  await nina.goto((await site.admin<{ url: string }>("dashboard")).url);
  await nina.getByRole("button", { name: "Sign out" }).waitFor();
  const metrics = await (await fetch(`${first}/metrics`)).text();
  for (const result of ["no_role", "denied", "provider_away"])
    expect(metrics).toMatch(new RegExp(`cfs_logins_total{result="${result}"} [1-9]`));
}

async function boundToItsBrowser(): Promise<void> {
  const browser = await openBrowser();
  const { page } = await openTab(browser, first);
  await page.route("**/login-finish", (route) => route.abort());
  const [held] = await Promise.all([page.waitForRequest("**/login-finish"), signIn(page, "vic")]);
  await page.unrouteAll();
  const { handle, query } = held.postDataJSON() as Record<"handle" | "query", string>;
  const { page: other } = await openTab(browser, `${first}/dashboard/signed-in${query}`);
  await expectHeading(other, "The sign-in has expired");
  const own = await call<{ handle: string }>(other, "login-begin");
  expect(await call(other, "login-finish", { handle: own.handle, query })).toMatchObject({ code: "KEY_REJECTED" });
  expect(await call(page, "login-finish", { handle, query })).toHaveProperty("proof");
  expect(await call(page, "login-finish", { handle, query })).toMatchObject({ code: "KEY_EXPIRED" });
}

async function otherOrigin(): Promise<void> {
  const ada = await signedIn(await openBrowser(), "ada");
  const target = `${first}/dashboard/api/personRevoke`;
  const body = JSON.stringify({ subject: "id-ada" });
  const form = `<form method="post" enctype="text/plain" action="${target}"><input name='{"subject":"id-' value='","subject":"id-ada"}'><button>Send</button></form>`;
  const neighbour = createServer((_request, response) =>
    response.writeHead(200, { "content-type": "text/html" }).end(`${form}<iframe src="${first}/dashboard/"></iframe>`),
  );
  onTestFinished(() => neighbour.close().closeAllConnections());
  const port = await freePort();
  await once(neighbour.listen(port, "127.0.0.1"), "listening");
  // Another port is the hardest case, because the browser sends the cookie from there too.
  const page = await ada.context().newPage();
  await page.goto(`http://127.0.0.1:${port}/`);
  expect(await page.frames()[1]?.locator("#app").count()).toBe(0);
  const proof = await ada.evaluate(() => localStorage.getItem("cfs-proof") ?? "");
  await page.evaluate(
    async (sent) => {
      const request = { method: "POST", credentials: "include", body: sent.body, headers: { "x-cfs-proof": sent.proof } } as const;
      await Promise.allSettled([fetch(sent.target, request), fetch(sent.target, { ...request, mode: "no-cors" })]);
    },
    { target, body, proof },
  );
  const [answer] = await Promise.all([
    page.waitForResponse((one) => one.request().isNavigationRequest()),
    page.getByRole("button").click(),
  ]);
  expect(answer.status()).toBe(403);
  expect(await call(ada, "me")).toMatchObject({ role: "admin" });
  // The same request from the page itself has its effect.
  await call(ada, "personRevoke", { subject: "id-ada" });
  expect(await call(ada, "me")).toMatchObject({ code: "KEY_REVOKED" });
}

async function terminals(): Promise<void> {
  const browser = await openBrowser();
  const [laptop, copy] = [site.directory("laptop"), site.directory("copy")];
  expect((await cfsIn(laptop, "login")).stderr).toContain("--authority is needed");
  expect((await cfsIn(laptop, `login --authority ${"0".repeat(64)}`)).stderr).toContain("another authority");
  const pin = ["--authority", shown.authority];
  const [admitted, denied] = await Promise.all([logIn(browser, laptop, "ada", ...pin), logIn(browser, copy, null, ...pin)]);
  expect(admitted).toContain("you are ada@example.org, with the role admin");
  expect(denied).toContain("denied at the provider");
  expect(await cfsIn(laptop, "admin key create --user 7")).toMatchObject({ code: 0 });
  expect(await adminText("events")).toMatch(/ada@example.org \[subject id-ada\] at \S+ has /);
  await site.admin("snapshot create /a --name one");
  const { stdout, stderr } = await cfsIn(laptop, "admin snapshot restore one --to /a/copy");
  expect(stdout, stderr).toContain("restored /a/copy");
  cpSync(laptop, copy, { recursive: true });
  expect((await cfsIn(laptop, "logout")).stdout).toContain("logged out");
  expect((await cfsIn(copy, "admin node list")).stderr).toMatch(/has signed out[^]*cfs login --server/);
}

async function besideTheMachine(): Promise<void> {
  const [home, mountpoint] = [site.directory("desk"), site.directory("desk-mount")];
  const { token } = await site.admin<{ token: string }>("token create --client --grant root --grant admin");
  expect(await cfsIn(home, `mount --token ${token} ${mountpoint}`)).toMatchObject({ code: 0 });
  const machine = (): string => readFileSync(globSync(join(home, ".cfs/*/credentials.json")).join(), "utf8");
  const before = machine();
  expect(await logIn(await openBrowser(), home, "vic")).toContain("with the role viewer");
  expect(await cfsIn(home, "admin node list")).toMatchObject({ code: 0 });
  expect((await cfsIn(home, "admin token list")).stderr).toMatch(/you have the role viewer[^]*one of your groups/);
  expect(await adminText("audit")).toMatch(/\[subject id-vic\] at \S+ +Trust\/TokenList +server +NOT_PERMITTED/);
  await site.admin("person revoke vic@example.org");
  expect((await cfsIn(home, "admin node list")).stderr).toMatch(/has ended: an administrator has revoked it[^]*cfs logout/);
  writeFileSync(join(mountpoint, "file"), "data", { flush: true });
  await site.cfs("umount", mountpoint);
  expect(await cfsIn(home, `mount ${mountpoint}`)).toMatchObject({ code: 0 });
  await site.cfs("umount", mountpoint);
  await cfsIn(home, "logout");
  expect(await cfsIn(home, "admin token list")).toMatchObject({ code: 0 });
  expect(machine()).toBe(before);
}

async function twoServers(): Promise<void> {
  const { token } = await site.admin<{ token: string }>("token create --node");
  const port = await freePort();
  const flags = ["--data", site.directory("drive2"), "--listen", `127.0.0.1:${port}`, "--http", new URL(second).host];
  const [secret = ""] = globSync(join(site.base, ".cfs/*/authority.secret"));
  await site.start(["server", "join", "--token", token, "--authority-secret", secret, ...flags], port, [`HOME=${site.directory("home2")}`]);
  const { redirectUris } = await site.admin<LoginProviderShowReply>("login-provider show");
  expect(redirectUris).toEqual([`${first}/dashboard/signed-in`, `${second}/dashboard/signed-in`]);
  const browser = await openBrowser();
  const olga = await signedIn(browser, "olga");
  const spares = (): Promise<{ url: string }[]> => call(olga, "spare-links");
  await expect.poll(spares, patiently).toHaveLength(1);
  const { page: spare } = await openTab(browser, (await spares())[0]?.url ?? "");
  await spare.getByRole("button", { name: "Sign out" }).waitFor();
  expect(await call(spare, "me")).toMatchObject({ name: "olga@example.org", role: "operator" });
  await olga.getByRole("button", { name: "Sign out" }).click();
  await expectHeading(spare, "Your sign-in has ended");

  await server.stop("SIGKILL");
  expect(await call(await signedIn(browser, "tom", second), "me")).toMatchObject({ name: "tom@example.org" });
  await restart();
  await expect.poll(listed, patiently).toContain("tom@example.org");
}

describe.skipIf(whySkipped("logins") !== null)("logins", () => {
  beforeAll(async () => {
    await buildDashboard();
    site = owner.use(new S3Site());
    [first, second] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
    provider = owner.use(await TestProvider.start({ accounts, dashboards: [first, second], clientSecret }));
    ({ server, restart } = await site.cluster(["--shards", "1", "--http", new URL(first).host]));
    const mountpoint = await site.mount();
    site.directory("mnt/a");
    await site.cfs("umount", mountpoint);
    await site.admin("tenant create a --path /a");
    writeFileSync(join(site.base, "secret"), `${clientSecret}\n`);
    shown = await setProvider(mappings);
  });
  afterAll(() => owner.disposeAsync());

  test("give the best role of a person's groups, until its mapping or the person is revoked", rolesAndTheirEnd);
  test("say why they fail, and the link works while the provider is away", refusals);
  test("end only in the browser that began them, and only once", boundToItsBrowser);
  test("are of no use to a form, a fetch or a frame of another origin", otherOrigin);
  test("work at a terminal that knows only the authority", terminals);
  test("leave the certificate and the mounts of the machine alone", besideTheMachine);
  test("keep the client secret out of replies, logs and drives", async () => {
    expect(JSON.stringify(shown) + server.log).not.toContain(clientSecret);
    expect((await site.run("grep", "-rlF", clientSecret, site.directory("drive"))).stdout).toBe("");
  });
  test("go on at another server, and begin without a majority", twoServers);
});
