/**
 * Needs root, FUSE, Samba and QEMU. The kernel's SMB client beside NFS, S3
 * and a mount, and cfs-samba-vfs.so if it is installed.
 */
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { Guest, whyNoGuests } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import { as, owner, password, SmbSite, whyNoSamba } from "./site.ts";

const why = whyNoSamba() ?? whyNoGuests();
const noModule = "it needs cfs-samba-vfs.so; see samba-vfs/README.md";
let site: SmbSite, hasModule: boolean;
const shared = (name: string): string => join(site.team, name);

/** Locks ten bytes through one path, and tries these and others through another. */
const lockScript = `
import fcntl, sys
one, other = (open(path, "r+") for path in sys.argv[1:])
fcntl.lockf(one, fcntl.LOCK_EX, 10, 0)
for begin in 5, 10:
    try: fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, begin); print("got")
    except (BlockingIOError, PermissionError): print("refused")`;

beforeAll(async () => {
  if (why !== null) return;
  site = new SmbSite();
  await site.open();
  ({ hasModule } = JSON.parse((await site.smb()).output) as { hasModule: boolean });
});
afterAll(() => (why === null ? site[Symbol.asyncDispose]() : undefined));

describe.skipIf(why !== null)("other doors", () => {
  test("the kernel's clients of SMB and NFS share bytes and locks", async () => {
    await site.start(["gateway", "nfs", "--server", site.address, "--path", "/team", "--allow", "*", "--no-portmapper"], 2049);
    await using guest = await Guest.boot({ namespace: basename(site.base) });
    await guest.must(`mkdir /mnt/smb /mnt/nfs; mount -t nfs -o vers=4.1 $HOST:/team /mnt/nfs
      mount -i -t cifs -o "ip=$HOST,iocharset=utf8,username=${owner.name},password=${password}" //$HOST/team /mnt/smb`);
    expect(await guest.must("cd /mnt; echo one >smb/both; exec 3<smb/both; cat <&3; echo two >>nfs/both; cat <&3")).toBe("one\ntwo\n");
    for (const paths of ["smb/both nfs/both", "nfs/both smb/both"])
      expect(await guest.must(`cd /mnt; python3 -c '${lockScript}' ${paths}`)).toBe("refused\ngot\n");
  });

  test("an object of S3 is a file of the share", async () => {
    const key = await site.key(`--user ${owner.name}`);
    const { port } = await site.start(["gateway", "s3", "--server", site.address, "--root", "/team"], 9000);
    const flags = ["--config=/dev/null", "--no-ssl", `--host=127.0.0.1:${port}`, "--host-bucket=", "--region=us-east-1"];
    const keys = [`--access_key=${key.accessKeyId}`, `--secret_key=${key.secretAccessKey}`];
    const s3 = (...words: string[]): Promise<string> => site.must("s3cmd", ...flags, ...keys, ...words);
    const file = join(site.base, "object");
    await writeFile(file, "by S3");
    await s3("mb", "s3://box");
    await s3("put", file, "s3://box/object");
    await writeFile(file, "by SMB");
    expect(await site.client(`get box/object -; put ${file} box/object`)).toContain("by S3");
    expect(await s3("get", "s3://box/object", "-")).toBe("by SMB");
  });

  test("--ro, --encrypt and --allow refuse, and --oplocks lets clients cache", async () => {
    await site.must("ip", "address", "add", "198.18.0.1/32", "dev", "lo");
    await site.smb("--listen", "0.0.0.0:1445", "--ro", "--encrypt", "--allow", "198.18.1.0/24");
    const flags = [...as(owner), "-p", "1445"];
    expect(await site.client("mkdir new", flags)).toMatch(/NT_STATUS_\w+ making remote directory/);
    expect(await site.client("pwd", [...flags, "-m", "SMB2_10"])).toContain("NT_STATUS_ACCESS_DENIED");
    expect(await site.client("pwd", flags, "198.18.0.1")).toContain("negotiation failed");
    await site.smb("--listen", "127.0.0.2", "--oplocks");
    expect((await site.torture("smb2.oplock.exclusive1", "127.0.0.2")).results).toEqual({ exclusive1: "success" });
    expect((await site.torture("smb2.oplock.exclusive1", "127.0.0.1")).results).toEqual({ exclusive1: "failure" });
  });
});

describe.skipIf(why !== null)("the module", () => {
  test("a client hears of changes on a mount", async ({ skip }) => {
    skip(!hasModule, noModule);
    await mkdir(shared("inbox"));
    const client = await site.stayingClient("notify inbox");
    await expect.poll(() => writeFile(shared("inbox/scan"), "x").then(() => client.output), patiently).toContain("0003 scan");
    await rename(shared("inbox/scan"), shared("inbox/Brief ä"));
    await expect.poll(() => client.output, patiently).toContain("0004 scan\n0005 Brief ä");
  });

  test("flock and open files exclude each other, and a refused open empties nothing", async ({ skip }) => {
    skip(!hasModule, noModule);
    const put = `put ${import.meta.filename} report`;
    await site.client(put);
    await writeFile(shared("report"), "kept");
    const { stdout } = await site.run("flock", shared("report"), ...site.tool("smbclient"), ...as(owner), "-c", put);
    expect([stdout, await readFile(shared("report"), "utf8")]).toEqual([expect.stringContaining("SHARING_VIOLATION"), "kept"]);
    const isFree = async (): Promise<boolean> => (await site.run("flock", "--nonblock", shared("report"), "true")).code === 0;
    await expect.poll(isFree, patiently).toBe(true);
    const client = await site.stayingClient("open report; notify /");
    await expect.poll(() => client.output, patiently).toContain("for read/write");
    expect(await isFree()).toBe(false);
    await client.stop();
    await expect.poll(isFree, patiently).toBe(true);
  });
});
