/** Needs root, FUSE and Samba. The SMB gateway without its module, beside a mount. */
import { randomBytes } from "node:crypto";
import { chmod, mkdir, readdir, readFile, rm, stat, symlink, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { Kdc, whyNoKdc } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { as, other, owner, password, SmbSite, whyNoSamba } from "./site.ts";

const why = whyNoSamba() ?? whyNoKdc();
if (why !== null) console.warn(`skipped: ${why}`);

const content = randomBytes(3 << 20);
let site: SmbSite, kdc: Kdc, gateway: Service;
const local = (name: string): string => join(site.base, name);
const shared = (name: string): string => join(site.team, name);
const isContent = async (path: string): Promise<boolean> => content.equals(await readFile(path));
const connected = "Current directory is";

beforeAll(async () => {
  if (why !== null) return;
  site = new SmbSite();
  await site.open();
  kdc = await Kdc.start({ namespace: basename(site.base) });
  Object.assign(site.env, kdc.env);
  const keytab = await kdc.keytab("nfs/files.test", "cifs/files.test");
  await kdc.admin("modprinc", "+no_auth_data_required", "cifs/files.test");
  gateway = await site.smb("--no-module", "--http", "9445", "--keytab", keytab);
  await site.addUser(other.name, `\uFEFF${password}\r\n`);
  await writeFile(local("large"), content);
  await writeFile(local("small"), "small text");
});
afterAll(async () => {
  if (why !== null) return;
  await site[Symbol.asyncDispose]();
  await kdc.close();
});

describe.skipIf(why !== null)("files", () => {
  test("a client and a mount see each other's changes at once", async () => {
    await site.client(`mkdir Bücher; put ${local("large")} Bücher/new; rename bücher/NEW Bücher/one`);
    expect(await isContent(shared("Bücher/one"))).toBe(true);
    expect(await stat(shared("Bücher/one"))).toMatchObject({ uid: owner.uid });
    await writeFile(shared("Bücher/one"), "from the mount");
    expect(await site.client("get Bücher/one -; deltree Bücher")).toContain("from the mount");
    expect(await readdir(site.team)).toEqual([]);
  });

  test("a local user reaches neither the mount nor the files of Samba", async () => {
    await writeFile(shared("for all"), "small text", { mode: 0o644 });
    onTestFinished(() => rm(shared("for all")));
    expect(await site.client('get "for all" -', as(other))).toContain("small text");
    for (const path of ["share/for all", "samba/lock/locking.tdb"].map((name) => local(`run/127.0.0.1-445/${name}`))) {
      await site.must("test", "-r", path);
      expect((await site.run("setpriv", "--reuid=2", "--regid=2", "--clear-groups", "cat", path)).stderr).toContain("Permission denied");
    }
  });

  test("streams and DOS attributes follow a file that a mount renames", async () => {
    await site.client(`put ${local("large")} plain; put ${local("small")} plain:note; setmode plain +hs`);
    await site.must("mv", shared("plain"), shared("marked"));
    expect(await site.client("allinfo marked")).toMatch(/attributes: HSA .*\[:note:\$DATA\], 10 bytes/s);
    expect(await site.client("get marked:note -")).toContain("small text");
  });

  test("an ACL binds clients and mounts, and so does a later chmod", async () => {
    const acl = (...words: string[]) => site.must(...site.tool("smbcacls"), "guarded", ...as(owner), "--numeric", ...words);
    const readers = async () => [
      (await site.client("get guarded -", as(other))).includes("small text"),
      (await site.run("setpriv", "--reuid=2", "--regid=2", "--clear-groups", "cat", shared("guarded"))).code === 0,
    ];
    await site.client(`put ${local("small")} guarded`);
    await acl("--set", "ACL:S-1-5-21-99-102-115-1000001:ALLOWED/0/FULL");
    expect(await readers()).toEqual([false, false]);
    await acl("--add", "ACL:S-1-5-21-99-102-115-1000002:ALLOWED/0/READ");
    expect(await readers()).toEqual([true, true]);
    await chmod(shared("guarded"), 0o600);
    expect(await readers()).toEqual([false, false]);
  });

  test("a copy on the server moves no bytes", async () => {
    await writeFile(shared("source"), content, { flush: true });
    const before = await site.metric("cfs_frontend_written_bytes_total");
    await site.client("scopy source copy");
    expect(await isContent(shared("copy"))).toBe(true);
    expect((await site.metric("cfs_frontend_written_bytes_total")) - before).toBe(0);
  });

  test("a lock on a mount keeps a client out", async () => {
    await writeFile(shared("locked"), "free again");
    const script = "import fcntl,signal,sys; f=open(sys.argv[1],'r+'); fcntl.lockf(f,fcntl.LOCK_EX); print(1,flush=True); signal.pause()";
    const holder = await site.service(["python3", "-c", script, shared("locked")], 0);
    expect(await site.client("get locked -")).toContain("NT_STATUS_FILE_LOCK_CONFLICT");
    await holder.stop();
    await expect.poll(() => site.client("get locked -"), patiently).toContain("free again");
  });

  test("some cases of smbtorture pass", async () => {
    const cases = "smb2.read.eof smb2.lock.lock smb2.lock.overlap smb2.acls.CREATOR smb2.rename.simple smb2.streams.io";
    const { results, output } = await site.torture(cases, "127.0.0.1");
    expect(Object.values(results), `${output}`).toEqual(cases.split(" ").map(() => "success"));
  });
});

describe.skipIf(why !== null)("snapshots and quotas", () => {
  test("no link leads out of the share, also not in a made-up snapshot", async () => {
    const time = "@GMT-2020.01.01-00.00.00";
    await mkdir(shared(".snapshots/.by-time"), { recursive: true });
    for (const name of ["out", `.snapshots/.by-time/${time}`]) await symlink(site.base, shared(name));
    for (const name of ["out", time]) expect(await site.client(`get ${name}/small -`)).toMatch(/NT_STATUS_\w+ opening remote file/);
    await rm(shared(".snapshots"), { recursive: true });
  });

  test("snapshots of any name are previous versions", async () => {
    await mkdir(shared("notes"));
    for (const name of ["weekly", "before-upgrade"]) {
      await writeFile(shared("notes/plan"), `as of ${name}`);
      await site.admin(`snapshot create /team --name ${name}`);
    }
    const [first, second] = ((await site.client("allinfo notes/plan")).match(/^@GMT-.*/gm) ?? []).toSorted();
    await rm(shared("notes/plan"));
    expect(await site.client(`get ${first}/notes/plan -; get ${second}/notes/plan -`)).toContain("as of weeklyas of before-upgrade");
    expect(await site.client(`ls ${first}/*; ls ${first}/notes/*`)).toMatch(/ notes .* plan /s);
    await rm(shared("notes"), { recursive: true });
    expect(await site.client("get .snapshots/weekly/notes/plan -")).toContain("as of weekly");
  });

  test("a quota is the size of the share", async () => {
    await site.admin("quota set --path /team --bytes 2M");
    await expect.poll(() => site.client("du"), patiently).toMatch(/\s2048 blocks of size 1024/);
    let count = 0;
    await expect.poll(() => site.client(`put ${local("large")} more${count++}`), patiently).toContain("NT_STATUS_DISK_FULL");
    await site.admin("quota remove --path /team");
  });
});

describe.skipIf(why !== null)("logins", () => {
  test("guests, wrong passwords and removed users stay out", async () => {
    expect(await site.client("pwd", ["-U", "%"])).toContain("NT_STATUS_ACCESS_DENIED");
    const longest = "x".repeat(253) + " ";
    expect((await site.command(["user", "add", other.name], longest)).stderr).toContain("ends with a space");
    expect(await site.client("pwd", as(other))).toContain("NT_STATUS_LOGON_FAILURE");
    await expect.poll(() => gateway.log).toContain("NT_STATUS_WRONG_PASSWORD");
    const renewed = ["-U", `bin%${longest}`];
    expect(await site.client("pwd", renewed)).toContain(connected);
    await site.command(["user", "remove", "BIN"]);
    expect(await site.client("pwd", renewed)).toContain("NT_STATUS_LOGON_FAILURE");
    expect(JSON.parse((await site.command(["user", "list", "--json"])).stdout)).toEqual({ users: [owner] });
  });

  test("a ticket logs in the account of its name, except root", async () => {
    const login = async (name: string): Promise<string> => {
      Object.assign(site.env, await kdc.login(name));
      const flags = ["-I", "127.0.0.1", "-N", "--use-kerberos=required"];
      return site.client("get private -", flags, "files.test");
    };
    await expect.poll(() => site.run("install", "-m600", "-o", "sys", local("small"), shared("private"))).toMatchObject({ code: 0 });
    onTestFinished(() => void Object.assign(site.env, kdc.env));
    expect(await login("sys"), `${gateway.log}`).toContain("small text");
    for (const name of ["root", "stranger", "sys/admin"]) expect(await login(name)).toMatch(/(?:setup|connect) failed: NT_STATUS/);
  });

  test("a client is listed, and can be disconnected", async () => {
    const client = await site.stayingClient("notify /");
    const { clients } = JSON.parse((await site.command(["clients", "--json"])).stdout) as { clients: unknown[] };
    expect(clients).toContainEqual(expect.objectContaining({ address: "127.0.0.1", user: owner.name, isEncrypted: false }));
    await expect.poll(() => site.metric("cfs_smb_sessions"), patiently).toBe(1);
    expect(await site.command(["disconnect", owner.name])).toMatchObject({ code: 0 });
    await expect.poll(() => site.metric("cfs_smb_sessions"), patiently).toBe(0);
    await client.stop();
  });
});

describe.skipIf(why !== null)("processes", () => {
  test("smbd is started again", async () => {
    process.kill(Number(await readFile(local("run/127.0.0.1-445/samba/lock/smbd.pid"), "utf8")), "SIGKILL");
    await expect.poll(() => site.metric("cfs_smb_restarts_total"), patiently).toBe(1);
    await expect.poll(() => site.client("pwd"), patiently).toContain(connected);
  });

  test("a gateway for guests takes the place of a killed one, and a stop leaves nothing", async () => {
    await gateway.stop("SIGKILL");
    await expect.poll(() => site.client("pwd"), patiently).toContain("NT_STATUS_CONNECTION_REFUSED");
    gateway = await site.smb("--no-module", "--guest");
    expect(await site.client("get guarded -", ["-U", "%"])).toContain("small text");
    await site.client(`mkdir new; put ${local("large")} new/file`, ["-U", "%"]);
    await site.stayingClient("notify /");
    expect(await gateway.stop(), `${gateway.log}`).toBe(0);
    expect(await isContent(shared("new/file"))).toBe(true);
    expect(await readFile("/proc/mounts", "utf8")).not.toContain(local("run"));
    expect(await site.client("pwd")).toContain("NT_STATUS_CONNECTION_REFUSED");
  });
});
