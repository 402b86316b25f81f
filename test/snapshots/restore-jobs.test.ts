/** Needs root and FUSE. An operator and a tenant's administrator restore without a session. */
import { join } from "node:path";
import type { BrowseDirectoryReply, BrowseTrashReply, BrowseVersionsReply, RestoreJob, RestoreJobReply, RestoreListReply } from "@cfs/api";
import { freePort, programArguments, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, onTestFailed, test, vi } from "vitest";
import { patiently, Site } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { RoleHolder } from "../trust/role-holder.ts";

const whyNot = whyNoMounts();
if (whyNot !== null) console.warn(`restores by servers are not tested: ${whyNot}`);

let site: Site;
let server: Service;
let address: string;
let admin: RoleHolder;
let operator: RoleHolder;
let tenant: RoleHolder;

const sh = (script: string): Promise<string> => site.must("-C", join(site.base, "mount"), "bash", "-ec", `${script}; sync .`);
const tree = (path: string): Promise<string> =>
  sh(`cd ${path}; find . -printf '%p %y %m %U %l\\n' | cat -v | sort; find . -type f -exec cat {} + | sort`);
/** Through a shell, as a pasted command. */
const typed = ({ home }: RoleHolder, line: string): Promise<string> =>
  site.must(
    `HOME=${home}`,
    `CFS_SERVER=${address}`,
    "bash",
    "-c",
    line.replace(/^cfs/, '"$@"'),
    "-",
    process.execPath,
    ...programArguments([]),
  );
const snapshot = (name: string, path: string): Promise<unknown> => admin.call("snapshotCreate", { name, path });
const set = (path: string, setting: string): Promise<unknown> => admin.call("policySet", { path, set: [setting] });
const jobsOf = async (holder: RoleHolder): Promise<readonly RestoreJob[]> => (await holder.call<RestoreListReply>("restoreList")).jobs;

async function enrolled(grant: string): Promise<RoleHolder> {
  const holder = new RoleHolder(site.directory(grant), address);
  await typed(holder, `cfs enrol --token ${await site.cfs("admin", "token", "create", "--client", "--grant", grant, "--server", address)}`);
  return holder;
}

async function restored(holder: RoleHolder, request: object): Promise<RestoreJob> {
  await holder.call("restoreStart", request);
  await expect.poll(async () => (await jobsOf(holder))[0]?.state, { ...patiently, interval: 500 }).not.toBe("running");
  return (await jobsOf(holder))[0] as RestoreJob;
}

describe.skipIf(whyNot !== null)("files without a mount", () => {
  beforeAll(async () => {
    site = new Site();
    const port = await freePort();
    address = `127.0.0.1:${port}`;
    server = await site.start(
      ["server", "init", "--data", site.directory("drive"), "--listen", address, "--shards", "3", "--no-index", "--json"],
      port,
    );
    await site.cfs("mount", "--server", address, site.directory("mount"));
    [admin, operator] = await Promise.all([enrolled("admin"), enrolled("operator")]);
    await sh("mkdir -p teams/a teams/ab public; echo old >teams/a/canary; ln -s ../ab teams/a/link");
    await set("/", "trash=1d");
    await snapshot("early", "/teams");
    await sh("rm teams/a/canary");
    // A tenant knows only the second in which it was made.
    const laterMs = Date.now() + 1_000;
    await vi.waitUntil(() => Date.now() > laterMs, patiently);
    for (const name of ["a", "ab"]) await admin.call("tenantCreate", { name, path: `/teams/${name}` });
    tenant = await enrolled("tenant-admin:a");
  }, 300_000);
  afterAll(() => site[Symbol.asyncDispose]());

  test("odd names are listed in pages, and come back by the command that the server suggests", async () => {
    await sh(String.raw`d=odd/$'\xff\n\'é'; mkdir -p "$d/many"; echo 1 >"$d"/'\x41'; chown 7 "$d"; cd "$d/many"; seq 450 | xargs touch`);
    const before = await tree("odd");
    const path = `/odd/${(await operator.call<BrowseDirectoryReply>("browseDirectory", { path: "/odd" })).entries[0]?.name}`;
    const names: string[] = [];
    let after = 0;
    do {
      const page = await operator.call<BrowseDirectoryReply>("browseDirectory", { path: `${path}/many`, after });
      names.push(...page.entries.map(({ name }) => name));
      after = page.next;
    } while (after !== 0);
    expect([names.length, new Set(names).size]).toEqual([450, 450]);
    await sh("rm -r odd/*");
    const { entries } = JSON.parse(await typed(operator, "cfs admin trash list --json")) as BrowseTrashReply;
    expect(entries.map((entry) => entry.path)).toEqual([path, "/teams/a/canary"]);
    const plan = await operator.call<{ command: string }>("restorePlan", { path });
    expect(plan).toMatchObject({ effect: "create", entryCount: 453, sizeBytes: 2, isCounted: true });
    expect(await typed(operator, plan.command)).toContain("restored 453 entries");
    expect(await tree("odd")).toBe(before);
  });

  test("a snapshot comes back whole with its settings, as one file, and beside itself", async () => {
    await sh("mkdir -p data/sub; echo one >data/file; seq 9999 >data/sub/large");
    await set("/data/sub", "quota.bytes=1G");
    const before = await tree("data");
    for (const name of ["first", "same"]) await snapshot(name, "/data");
    await sh("echo two >data/file; echo >data/new; rm -r data/sub");
    await snapshot("second", "/data");
    const { versions } = await operator.call<BrowseVersionsReply>("browseVersions", { path: "/data/file" });
    expect(versions).toMatchObject([
      { snapshot: "second", isCurrent: true },
      { snapshot: "same", isCurrent: false },
    ]);
    expect(await typed(operator, "cfs admin ls --snapshot first")).toMatch(/4 B.* file\n.*1 entry.* sub\//);
    expect(await typed(operator, "cfs admin versions /data/sub")).toMatch(/same[^]*first[^]*directory/);
    const { undoSnapshot } = await restored(operator, { snapshot: "first", path: "/data/file" });
    expect(await sh(`cat data/file data/.snapshots/${undoSnapshot}/file; ls data`)).toBe("one\ntwo\nfile\nnew\n");
    await expect(typed(operator, "cfs admin snapshot restore first")).rejects.toThrow("add --yes");
    const result: unknown = JSON.parse(await typed(operator, "cfs admin snapshot restore first --yes --json"));
    expect(result).toMatchObject({ snapshot: "first", path: "/data", settings: [{ path: "/data/sub", kind: "quota", problem: "" }] });
    await restored(operator, { snapshot: "first", to: "/data-old" });
    expect([await tree("data"), await tree("data-old")]).toEqual([before, before]);
  });

  test("only root puts a whole snapshot into a distant or an empty directory, and that is a job too", async () => {
    const asRoot = (line: string): Promise<string> => site.cfs("admin", "snapshot", "restore", ...line.split(" "), "--server", address);
    await sh("mkdir public/empty; chown 7 public/empty");
    for (const holder of [admin, operator]) {
      expect(await holder.hear("restorePlan", { snapshot: "first", to: "/public/new" })).toContain("other people");
      expect(await holder.hear("restorePlan", { snapshot: "first", to: "/public/empty" })).toMatch(/^EXISTS/);
    }
    await expect(asRoot("first --path /data/sub --to /public/new")).rejects.toThrow("other people");
    await expect(asRoot("first --to /data")).rejects.toThrow("NOT_EMPTY");
    expect(JSON.parse(await asRoot("first --to /public/empty --json"))).toEqual({
      snapshot: "first",
      path: "/public/empty",
      undoSnapshot: null,
      madeCount: 4,
      changedCount: 0,
      removedCount: 0,
      unchangedCount: 0,
      clonedBytes: expect.any(Number) as unknown,
      problemCount: 0,
      problems: [],
      settings: [],
      fetchedBytes: 0,
      findings: [],
    });
    expect(await tree("public/empty")).toBe(await tree("data"));
    expect((await jobsOf(operator))[0]).toMatchObject({ target: "/public/empty", state: "done" });
    // Only the job sees that the mark is of another source, and its error keeps its code.
    await sh(`python3 -c 'import os; os.setxattr("public/empty", "user.cfs.unfinished-clone", b"other")'`);
    await expect(asRoot("first --to /public/empty")).rejects.toThrow("NOT_EMPTY: the restore is not complete");
  });

  test("a restore that a quota has cut short is finished by its command", async () => {
    await sh("mkdir -p tight/tree; cd tight/tree; seq 30 | xargs touch");
    await set("/tight", "quota.inodes=100");
    await sh("rm -r tight/tree");
    await set("/tight", "quota.inodes=10");
    const job = await restored(operator, { path: "/tight/tree", to: "/tight/back" });
    expect(job.state).toBe("incomplete");
    await set("/tight", "quota.inodes=100");
    await typed(operator, job.command);
    expect(await sh("ls tight/back | wc -l")).toBe("30\n");
    expect((await jobsOf(operator)).slice(0, 2)).toMatchObject([{ state: "done" }, { state: "repeated" }]);
  });

  test("no restore opens files to others, and bad input is refused", async () => {
    await sh("mkdir -m 700 home; echo >home/secret; echo >teams/ab/canary; echo >public/held");
    await snapshot("all", "/");
    await sh("rm -r home teams/ab/canary; mkdir home; chown 9 home");
    await admin.call("retentionHold", { path: "/public/held" });
    for (const [request, text] of [
      [{ snapshot: "all", path: "/home/secret", to: "/public/secret" }, "other people"],
      [{ path: "/teams/ab/canary", to: "/teams/a/taken" }, "other people"],
      [{ snapshot: "all", path: "/home/secret" }, "/home is another directory now"],
      [{ snapshot: "all", path: "/teams/a", to: "/teams/c" }, "outside of the tenant a"],
      [{ snapshot: "all", path: "/teams", to: "/copy" }, "files of the tenant"],
      [{ snapshot: "all", path: "/teams/a", to: "/teams/ab" }, "EXISTS"],
      [{ snapshot: "all", path: "/public", to: "/public" }, "EXISTS"],
      [{ snapshot: "all", path: "/public", to: "/.cfs-sites" }, "belongs to cfs"],
      [{ snapshot: "all", path: "/public/held" }, "retention has locked"],
      [{ snapshot: "early" }, "older than the tenant"],
      [{ snapshot: "early", path: "/public" }, "NOT_FOUND"],
      [{ path: "/teams/a/canary" }, "did not belong"],
      [{ path: "/teams/a/link/canary" }, "NOT_DIRECTORY"],
      [{ path: "/x", entryId: "2gosa7pa2gv-2gosa7pa2gv-2gosa7pa2gv" }, "NOT_FOUND"],
      [{ path: "/", entryId: "5-0-1" }, "NOT_FOUND"],
      [{ path: "/x", entryId: "zzzzzzzzzzzzz-1-1" }, "INVALID"],
      [{ path: String.raw`/a\x00` }, "INVALID"],
      [{}, "INVALID"],
    ] as const)
      expect.soft(await operator.hear("restorePlan", request), JSON.stringify(request)).toContain(text);
    for (const after of [1, 2 ** 53 - 1]) await operator.call("browseDirectory", { after });
    for (const after of ["+", "1-0-1", "+2gosa7pa2gv-2gosa7pa2gv-2gosa7pa2gv"]) await operator.call("browseTrash", { after });
  });

  test("the administrator of a tenant reaches only that tenant", async () => {
    await sh("mkdir teams/a/own; echo mine >teams/a/own/file");
    await snapshot("later", "/");
    await sh("rm -r teams/a/own");
    for (const name of ["browseDirectory", "browseTrash", "browseVersions", "restorePlan"]) {
      for (const path of ["/", "/teams/ab", String.raw`/teams/a/\x2e\x2e/ab`])
        expect.soft(await tenant.hear(name, { path })).toMatch(/^(NOT_PERMITTED|INVALID)/);
      for (const request of [{}, { snapshot: "early" }, { snapshot: "all", path: "/teams/a/link" }])
        expect.soft(await tenant.hear(name, request)).not.toContain("canary");
    }
    const [foreign] = (await operator.call<BrowseTrashReply>("browseTrash", { path: "/teams/ab" })).entries;
    expect(await tenant.hear("restoreStart", { path: "/teams/a/canary", entryId: foreign?.id })).toMatch(/^NOT_FOUND/);
    expect(await tenant.hear("restoreStop", { id: (await jobsOf(operator))[0]?.id })).toMatch(/^NOT_FOUND/);
    await restored(tenant, { path: "/teams/a/own" });
    await sh("echo other >teams/a/own/file; echo stays >public/later");
    expect(await typed(tenant, "cfs admin snapshot restore later --yes")).toContain("restored /teams/a from");
    expect(await sh("cat teams/a/own/file public/later")).toBe("mine\nstays\n");
    expect(await jobsOf(tenant)).toMatchObject([{ state: "done" }, { state: "done" }]);
  });

  test("an operator brings the directory of a tenant back", async () => {
    await restored(operator, { path: "/teams", sinceMs: 1 });
    expect(await sh("ls teams/*/canary")).toBe("teams/ab/canary\n");
    await sh("rm -r teams/a");
    expect(await tenant.hear("browseDirectory")).toContain("ask an operator");
    expect(await restored(operator, { snapshot: "later", path: "/teams/a" })).toMatchObject({ state: "done" });
    expect(await tenant.hear("browseDirectory", { snapshot: "later" })).toContain('"own"');
    expect(await operator.hear("restorePlan", { snapshot: "later", path: "/teams/a", to: "/teams/c" })).toMatch(/^NOT_PERMITTED/);
  });

  test("a restore that hangs keeps others out, and can be stopped", async () => {
    const request = { snapshot: "second" };
    const { job } = await operator.call<RestoreJobReply>("restoreStart", request);
    const pid = Number(await site.must("pgrep", "-P", String(server.pid), "-f", "restorer"));
    process.kill(pid, "SIGSTOP");
    // A stopped process would outlive its server.
    onTestFailed(() => void process.kill(pid, "SIGCONT"));
    expect(await operator.hear("restoreStart", { ...request, path: "/data/file" })).toContain("another restore works");
    expect((await operator.call<RestoreJobReply>("restoreStart", request)).job.id).toBe(job.id);
    expect(await typed(operator, `cfs admin restore stop ${job.id}`)).toMatch(/it was stopped\n.*snapshot restore second --path \/data/);
    await site.cfs("fsck", "--server", address);
  });
});
