/**
 * Two other machines mount with the client of Linux. Needs root, QEMU and nfs-common.
 */
import { chownSync, copyFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { programArguments, whyNoGuests } from "@cfs/testkit";
import type { Guest } from "@cfs/testkit";
import { buildC, listCases, parseResult } from "@cfs/testkit/posix";
import type { CaseResult } from "@cfs/testkit/posix";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { heavy } from "../posix/heavy-cases.ts";
import { isLong } from "../settings.ts";
import { isLimitOfNfs } from "./nfs-limits.ts";
import { patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

const whyNot = whyNoGuests();
if (whyNot !== null) console.warn(`the NFS client of the kernel is not tested: ${whyNot}`);

const shares = ["directory", "cluster"];
let site: Site;
let gateway: Service;
let serverAddress: string;
let guests: Record<"3" | "4.2", Guest>;

async function start(): Promise<void> {
  site = new Site();
  await site.isolate();
  const [server, old, modern] = await Promise.all([site.server(), site.guest(), site.guest()]);
  guests = { "3": old, "4.2": modern };
  serverAddress = `127.0.0.1:${server.port}`;
  const rules = { squash: "none", allow: [old.address, modern.address] };
  writeFileSync(join(site.directory("files"), "present"), "already here\n");
  gateway = await site.gateway({
    lease: "20s",
    stores: { main: { type: "cluster", server: serverAddress } },
    shares: [
      { name: "/srv/directory", directory: "files", ...rules },
      { name: "/srv/cluster", metadata: "main", ...rules },
    ],
  });
  const mount = (options: string): string =>
    `for s in ${shares.join(" ")}; do mkdir /mnt/$s; mount -t nfs ${options} $HOST:/srv/$s /mnt/$s; done`;
  await Promise.all([old.must(mount("-o vers=3")), modern.must(mount(""))]);
}

/** Takes a lock in each share, and holds them until `release`. */
async function hold(guest: Guest, name: string): Promise<void> {
  await guest.must(`mkfifo /tmp/${name}; exec 8>/mnt/directory/${name} 9>/mnt/cluster/${name}; flock 8; flock 9; cat /tmp/${name} &`);
}

async function release(guest: Guest, name: string): Promise<void> {
  await guest.must(`echo >/tmp/${name}`);
}

function tryLocks(guest: Guest, name: string): Promise<string> {
  return guest.must(`for s in /mnt/*; do flock -n 9 9>>$s/${name} || echo -n "$? "; done`);
}

async function failedCases(version: keyof typeof guests, share: string): Promise<string[]> {
  const folder = join(import.meta.dirname, "../posix/cases");
  const program = buildC({
    name: "posix-cases",
    // An emulated guest makes about 150 calls in a second, and fewer on a busy host.
    flags: ["-DCASE_SECONDS_MAX=400"],
    sources: readdirSync(folder)
      .sort()
      .map((name) => join(folder, name)),
  });
  const all = listCases(program);
  const possible = all.filter((name) => !isLimitOfNfs(name, version));
  // The short run gives each pair of version and share another quarter of the cases.
  const part = (version === "3" ? 0 : 2) + shares.indexOf(share);
  const partOf = (name: string): number => (isLimitOfNfs(name, "3") ? 2 : isLimitOfNfs(name, "4.2") ? 0 : all.indexOf(name) % 4);
  const names = isLong ? possible : possible.filter((name) => !heavy.test(name) && partOf(name) === part);
  copyFileSync(program, join(guests[version].directory, share));
  const place = `/mnt/${share}/cases-${version}`;
  const { stdout } = await guests[version].run(`mkdir ${place}; $SHARED/${share} ${place} ${names.join(" ")}`, 2_400_000);
  const results = new Map<string, CaseResult>();
  for (const result of stdout.trim().split("\n").map(parseResult)) results.set(result.name, result);
  const failed = names.filter((name) => (results.get(name)?.status ?? "fail") === "fail");
  console.log(
    `NFS ${version}, ${share}: ${names.filter((name) => results.get(name)?.status === "pass").length} of ${names.length} cases pass`,
  );
  return failed.map((name) => `${version} ${share} ${name}: ${results.get(name)?.detail}`);
}

describe.skipIf(whyNot !== null)("the client of Linux", () => {
  beforeAll(start);
  afterAll(() => site[Symbol.asyncDispose]());

  test("finds the shares, mounts with default options, and sees the files that were there", async () => {
    for (const [version, guest] of Object.entries(guests))
      expect(await guest.must("cat /mnt/directory/present /proc/mounts")).toMatch(new RegExp(`^already here.*vers=${version},`, "s"));
    expect(await guests[3].must("showmount -e $HOST")).toContain("/srv/cluster");
    expect(await guests[3].must("rpcinfo -p $HOST; rpcinfo $HOST")).toMatch(/nlockmgr.*nlockmgr/s);
    expect(await guests[4.2].must("mkdir all; mount -o vers=4.1 $HOST:/ all; ls all/srv; umount all")).toBe("cluster\ndirectory\n");
  });

  test("passes the POSIX cases", { timeout: 2_600_000 }, async () => {
    const runs = shares.flatMap((share) => [failedCases("3", share), failedCases("4.2", share)]);
    expect((await Promise.all(runs)).flat()).toEqual([]);
  });

  test("starts a set-id program without its rights after another user has written to it", async () => {
    const asUser = "setpriv --reuid 7 --regid 7 --clear-groups";
    const writers = [
      "dd status=none conv=notrunc if=cat of=program",
      "dd status=none conv=notrunc,sync bs=4k oflag=direct if=cat of=program",
      `/usr/bin/python3 -Sc 'import os; os.copy_file_range(0, 1, 4096)' <cat 1<>program`,
    ];
    const printUid = `${asUser} ./program /proc/self/status | grep Uid | cut -f3`;
    const steps = writers.map(
      (writer) => `cp cat program; chgrp 7 program; chmod 4775 program; ${printUid}; ${asUser} sh -c "${writer}"; ${printUid}`,
    );
    for (const share of shares) {
      const uids = await guests[4.2].must(`mkdir -m 755 /mnt/${share}/set-id; cd $_; cp /bin/cat .; ${steps.join("\n")}`);
      expect(uids, share).toBe("0\n7\n".repeat(writers.length));
    }
  });

  test("counts together with another client under a lock", async () => {
    const count = "for s in /mnt/*; do for i in {1..10}; do { flock 9; echo $(($(<$s/count) + 1)) >$s/count; } 9>>$s/count; done; done";
    await Promise.all(Object.values(guests).map((guest) => guest.must(count)));
    expect(await guests[3].must("cat /mnt/*/count")).toBe("20\n20\n");
  });

  test("keeps its locks, open files and uncommitted writes through kill -9 of the gateway", async () => {
    const all = Object.entries(guests);
    await Promise.all(all.map(([version, guest]) => hold(guest, `lock${version}`)));
    const writing = all.map(([version, guest]) =>
      guest.must(
        `mkfifo go; head -c 3M /dev/urandom >half; { cat half; touch $SHARED/begun; cat go half; } | tee /mnt/{directory,cluster}/data${version} >$SHARED/data`,
      ),
    );
    await expect.poll(() => all.every(([, guest]) => existsSync(join(guest.directory, "begun"))), patiently).toBe(true);
    await gateway.stop("SIGKILL");
    await Promise.all([...all.map(([, guest]) => release(guest, "go")), gateway.start(), ...writing]);
    for (const [[version, writer], other] of all.map((one) => [one, one[0] === "3" ? guests[4.2] : guests[3]] as const)) {
      expect(readFileSync(join(site.base, `files/data${version}`)).equals(readFileSync(join(writer.directory, "data")))).toBe(true);
      await other.must(`cmp /mnt/*/data${version}`);
      expect(await tryLocks(other, `lock${version}`)).toBe("1 1 ");
    }
    const local = await site.run(
      "python3",
      "-c",
      `import fcntl; fcntl.lockf(open("${site.base}/files/lock3", "w"), fcntl.LOCK_EX | fcntl.LOCK_NB)`,
    );
    expect(local.stderr).toContain("BlockingIOError");
    await release(guests[4.2], "lock4.2");
    await expect.poll(() => tryLocks(guests[3], "lock4.2"), patiently).toBe("");
  });

  test("reads a snapshot, and cannot change it", async () => {
    const snapshot = (...words: string[]): Promise<string> => site.cfs("admin", "snapshot", ...words, "--server", serverAddress);
    const inBoth = (script: string): Promise<string[]> =>
      Promise.all(Object.values(guests).map((guest) => guest.must(`cd /mnt/cluster/past; ${script}`)));
    await guests[3].must("mkdir -p /mnt/cluster/past/sub; cd /mnt/cluster/past; seq 50000 >sub/file; ln -s sub/file link; cp /bin/true .");
    await snapshot("create", "/past", "--name", "one");
    await guests[3].must("echo new >/mnt/cluster/past/sub/file");
    const reading = `ls -A . .snapshots | xargs; test ! sub/file -ef sub/.snapshots/one/file; cd .snapshots/one; ./true
      seq 50000 | cmp - link; flock -s 9 9<link; find . | sort | xargs; stat -f . >/dev/null
      for change in "chmod 0 link" "mkdir new" "rm -f link"; do $change 2>&1 | grep -c 'Read-only\\|denied' || true; done`;
    const read = ".: link sub true .snapshots: one\n. ./link ./sub ./sub/file ./true\n1\n1\n1\n";
    expect(await inBoth(reading)).toEqual([read, read]);
    await snapshot("create", "/past", "--name", "two");
    await snapshot("delete", "one");
    expect(await inBoth("ls .snapshots; cat .snapshots/two/link")).toEqual(["two\nnew\n", "two\nnew\n"]);
    await snapshot("delete", "two");
  });

  test("loses its NLM locks when it reports a restart", async () => {
    await guests[3].must("sm-notify -f -d");
    await expect.poll(() => tryLocks(guests[4.2], "lock3"), patiently).toBe("");
    expect(gateway.log).not.toContain('"error"');
  });

  test("mounts what the command of the README shares, with the command that the gateway prints", async () => {
    const [guest, path] = [guests[4.2], site.directory("photos")];
    writeFileSync(join(path, "cat"), "a cat\n");
    chownSync(path, 1000, 1000);
    const single = await site.start(["gateway", "nfs", path, "--allow", guest.address, "--listen", "12050"], 12_050);
    await expect.poll(() => single.output, patiently).toMatch(/sudo mount .*\n/);
    const command = /sudo (mount .*) \/mnt\n/.exec(single.output)?.[1] ?? "";
    await guest.must(`mkdir photos; ${command} photos; cp photos/cat photos/copy; umount photos`);
    expect([readFileSync(join(path, "copy"), "utf8"), await single.stop()]).toEqual(["a cat\n", 0]);
  });

  test("gets EIO only under a lock that a mount has taken while the gateway stood still", async () => {
    const [mount, all] = [site.directory("mount"), Object.entries(guests)];
    await site.cfs("mount", "--server", serverAddress, mount);
    const write = "for file in 8 9; do echo mine | dd conv=fsync status=none >&$file && echo ok; done";
    for (const [version, guest] of all) {
      await guest.must(`mkfifo /tmp/back /tmp/result; exec 8>/mnt/cluster/kept${version} 9>/mnt/cluster/taken${version}; flock 8; flock 9
        { cat /tmp/back; { ${write}; } >/tmp/result 2>&1; } &`);
    }
    process.kill(gateway.pid, "SIGSTOP");
    const take =
      'import fcntl, sys\nfor path in sys.argv[1:]: file = open(path, "w"); fcntl.lockf(file, fcntl.LOCK_EX); file.write("theirs"); file.close()';
    await site.must("python3", "-c", take, `${mount}/taken3`, `${mount}/taken4.2`).finally(() => process.kill(gateway.pid, "SIGCONT"));
    for (const [version, guest] of all) {
      await release(guest, "back");
      expect(await guest.must("cat /tmp/result")).toMatch(/^ok\n.*Input\/output error\n$/);
      expect(await site.must("cat", `${mount}/kept${version}`, `${mount}/taken${version}`)).toBe("mine\ntheirs");
      const again = `cd /mnt/cluster; { flock 9; echo again >&9; } 9>>taken${version} && cat taken${version}`;
      expect(await guest.must(again)).toBe("theirsagain\n");
    }
  });

  test("gets EIO under an NLM lock that it could not reclaim, also after a second restart", async () => {
    const [guest, path] = [guests[3], join(site.base, "files/unclaimed")];
    const write = "for file in 8 9; do echo mine | dd conv=fsync status=none >&$file && echo ok; done";
    await guest.must(`mkfifo /tmp/again /tmp/outcome; exec 8>/mnt/directory/claimed 9>/mnt/directory/unclaimed; flock 8; flock 9
      { for round in 1 2; do cat /tmp/again >/dev/null; { ${write}; } >/tmp/outcome 2>&1; done; } &`);
    await gateway.stop("SIGKILL");
    const take = `import fcntl, signal; file = open("${path}", "w"); fcntl.lockf(file, fcntl.LOCK_EX); print(flush=True); signal.pause()`;
    const local = await site.service(["python3", "-c", take], 0);
    for (let round = 1; round <= 2; round++) {
      await gateway.crash();
      await release(guest, "again");
      expect(await guest.must("cat /tmp/outcome")).toMatch(/^ok\n.*Input\/output error\n$/);
      await local.stop();
    }
    await guest.must("cd /mnt/directory; { flock 9; echo again >&9; } 9>>unclaimed");
    expect(readFileSync(path, "utf8")).toBe("again\n");
  });

  test("can mount a share inside its own directory", async () => {
    const cfs = [process.execPath, ...programArguments([])].join(" ");
    const script = `mkdir -p own/inside; mkfifo ready; ${cfs} gateway nfs own --listen 12049 --json >ready & read <ready
      mount -o port=12049 127.0.0.1:/tmp/own own/inside; ! ls -l own/inside/inside; ls own/inside; umount own/inside; kill $!`;
    expect(await guests[3].must(script)).toBe("inside\n");
  });

  test("loses its NFSv4 locks when it dies", async () => {
    await hold(guests[4.2], "last");
    await guests[4.2].close();
    expect(await tryLocks(guests[3], "last")).toBe("1 1 ");
    await expect.poll(() => tryLocks(guests[3], "last"), patiently).toBe("");
  });
});
