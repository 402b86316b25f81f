/**
 * The client of Linux with three gateways of one cluster: pNFS, NFS 4.2, and a takeover. Needs
 * root, FUSE, QEMU and nfs-common.
 */
import { hash, randomBytes } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { GatewayReport } from "@cfs/nfs/gateway";
import { askGateway } from "@cfs/nfs/gateway";
import { whyNoGuests } from "@cfs/testkit";
import type { Guest } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`pNFS is not tested: ${whyNot}`);

const ports = [2049, 2050, 2051];
const contents = Array.from({ length: 24 }, (_, index) => randomBytes((8 + ((7 * index) % 11)) << 16));
let site: Site;
let guest: Guest;
let server: Service;
let gateways: Service[];
let mount: string;

function startGateway(port: number, state = "state"): Promise<Service> {
  const share = ["--server", `127.0.0.1:${server.port}`, "--allow", guest.address, "--squash", "none"];
  const own = ["--listen", String(port), "--state", site.directory(state), ...(port === 2049 ? ["--service", "office"] : [])];
  return site.start(["gateway", "nfs", "--pnfs", ...share, ...own], port);
}

async function reportOf(port: number): Promise<GatewayReport> {
  return (await askGateway({ stateDirectory: site.directory("state"), port })) as GatewayReport;
}

async function start(): Promise<void> {
  site = new Site();
  await site.isolate();
  [server, guest] = await Promise.all([site.server(), site.guest()]);
  mount = site.directory("mount");
  const mounting = site.cfs("mount", "--server", `127.0.0.1:${server.port}`, mount);
  [, ...gateways] = await Promise.all([mounting, ...ports.map((port) => startGateway(port))]);
  contents.forEach((content, index) => writeFileSync(join(mount, `file${index}`), content));
  await guest.must("mount -t nfs $HOST:/cfs /mnt");
}

describe.skipIf(whyNot !== null)("the client of Linux with three gateways", () => {
  beforeAll(start);
  afterAll(() => site[Symbol.asyncDispose]());

  test("reads many files from all of them", async () => {
    await expect.poll(async () => (await reportOf(2049)).pnfs?.gateways.length, patiently).toBe(3);
    const all = Buffer.concat(contents);
    expect(await guest.must("cat /mnt/file{0..23} | md5sum")).toContain(hash("md5", all));
    // These count open connections, so the client must also keep them from file to file.
    const reports = await Promise.all(ports.map(reportOf));
    const parts = reports.map(({ clients }) => (clients.find(({ address }) => address === guest.address)?.sentBytes ?? 0) / all.length);
    console.log(`the gateways have sent ${parts.map((part) => `${(100 * part).toFixed(1)} %`).join(", ")}`);
    expect(Math.max(...parts)).toBeLessThan(0.45);
    expect(Math.min(...parts)).toBeGreaterThan(0.2);
    const status = await site.cfs("gateway", "nfs", "status", "--state", site.directory("state"));
    expect(status).toMatch(/service +office.*:2051 +\d+ +0 +\/cfs/s);
  });

  test("reads what it has just written, and goes on after a chmod", async () => {
    const result = await guest.run(`head -c 1M /dev/urandom >new
      for i in 1 2 3; do cp new /mnt/new$i; dd if=/mnt/new$i iflag=direct bs=1M status=none | cmp - new; done
      chown 7 /mnt/new1; setpriv --reuid 7 sh -c 'exec </mnt/new1; chmod 0 /mnt/new1; dd iflag=direct bs=1M status=none' | cmp - new`);
    expect(result).toEqual({ code: 0, stdout: "", stderr: "" });
  });

  test("makes holes, clones and attributes that a mount sees", async () => {
    const output = await guest.must(`cd /mnt; cp --reflink=always file0 clone; fallocate -p -o 64K -l 64K clone; fallocate -l 1M room
      python3 -S -c 'import os
fd = os.open("clone", os.O_RDONLY)
os.setxattr(fd, "user.colour", b"red"); os.setxattr(fd, "user.gone", b""); os.removexattr(fd, "user.gone")
print(os.lseek(fd, 0, os.SEEK_HOLE), os.lseek(fd, 65536, os.SEEK_DATA), os.listxattr(fd), os.stat("room").st_blocks)'`);
    expect(output).toBe("65536 131072 ['user.colour'] 2048\n");
    expect(readFileSync(join(mount, "clone")).equals(Buffer.from(contents[0] ?? []).fill(0, 65_536, 131_072))).toBe(true);
    expect(await site.must("python3", "-c", `import os; print(os.getxattr("${mount}/clone", "user.colour"))`)).toBe("b'red'\n");
  });

  test("goes on when a gateway dies in the middle of a read", async () => {
    // Each gateway gets one of the three files.
    const reading = guest.must(`mkfifo go; exec 4</mnt/file1 5</mnt/file2 6</mnt/file3
      for fd in 4 5 6; do dd iflag=direct bs=64K count=2 status=none <&$fd >part$fd; done
      touch $SHARED/begun; cat go >/dev/null
      for fd in 4 5 6; do dd iflag=direct bs=64K status=none <&$fd >>part$fd & done; wait; cat part? | md5sum`);
    await expect.poll(() => existsSync(join(guest.directory, "begun")), patiently).toBe(true);
    const victim = gateways[1] as Service;
    process.kill(victim.pid, "SIGSTOP");
    await guest.must("echo >go");
    const unreadCall = /^[1-9]/m;
    await expect.poll(() => site.must("ss", "-Htn", "state", "established", `sport = :${victim.port}`), patiently).toMatch(unreadCall);
    await victim.stop("SIGKILL");
    expect(await reading).toContain(hash("md5", Buffer.concat(contents.slice(1, 4))));
    await expect.poll(async () => (await reportOf(2049)).pnfs?.gateways.length, patiently).toBe(2);
  });

  test("keeps its lock when another gateway takes over, while a mount waits for that lock", async () => {
    const holding = guest.must(`exec 9>>/mnt/locked; flock 9; touch $SHARED/locked; cat go >/dev/null
      echo first | dd conv=fsync status=none >&9`);
    await expect.poll(() => existsSync(join(guest.directory, "locked")), patiently).toBe(true);
    const append = `import fcntl; file = open("${mount}/locked", "a"); fcntl.lockf(file, fcntl.LOCK_EX); file.write("second"); file.close()`;
    const waiting = site.must("python3", "-c", append);
    const [successor] = await Promise.all([startGateway(2049, "elsewhere"), gateways[0]?.stop("SIGKILL")]);
    await Promise.all([guest.must("echo >go"), holding, waiting]);
    expect(readFileSync(join(mount, "locked"), "utf8")).toBe("first\nsecond");
    expect(await guest.must("dd if=/mnt/file5 iflag=direct bs=1M status=none | md5sum; umount /mnt")).toContain(
      hash("md5", contents[5] ?? ""),
    );
    expect([await successor.stop(), successor.log]).toEqual([0, expect.not.stringContaining('"error"')]);
  });
});
