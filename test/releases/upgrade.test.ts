/**
 * `cfs upgrade`, with today's program in the place of the old one, and with commit 6281954.
 * Needs root, /dev/fuse and rsync.
 */
import { existsSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { listCfsMounts, shellWord } from "@cfs/core";
import { freePort, programArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { patiently, Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";
import { buildMs, builtRelease } from "./built-release.ts";

const makeTree = String.raw`cd "$1"
mkdir -p a/below z/empty
head -c 3000000 /dev/urandom > m-large
echo small > a/small; ln a/small z/link; ln -s ../nowhere a/symbolic; mkfifo a/fifo; mknod a/device b 240 300
echo name > $'a/latin-\xe9\nline'
echo middle | dd of=z/sparse bs=1M seek=8 status=none; truncate -s 16M z/sparse
echo id > a/setuid; chown 4000000000:7 a/setuid; chmod 4750 a/setuid
setfattr -n user.colour -v blue . a/small; setfattr -n trusted.mark -v 0x00ff a; setfattr -n user.rsync.%stat -v x m-large
setfacl -m u:1234:rw a/small; setfacl -d -m g:99:rwx a; setfacl -m m::rwx m-large
touch -m -d @-86400 a/setuid; touch -m -d @1700000000.123456789 a/small; touch -a -d @1000000000 a/fifo
chown 5:6 .; chmod 751 .; sync .`;

const describeTree = String.raw`cd "$1"; export LC_ALL=C
find . -printf '%p %y %m %U:%G %T@ %l\n' ! -type d -printf '%p %s %n\n' | sort
find . -print0 | sort -z | xargs -0 getfattr -h -d -m - -e hex
find . -type f -print0 | sort -z | xargs -0 sha256sum
stat -c '%t:%T %X' a/fifo; stat -c %t:%T a/device
[ "$(stat -c %b z/sparse)" -lt 4096 ] && [ a/small -ef z/link ]`;

function script(path: string, text: string): string {
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return path;
}

/** Runs the scripts on a mount, and returns what the last one has printed. */
async function onDrives(site: Site, program: string, drives: readonly string[], scripts: readonly string[]): Promise<string> {
  const [port, mount] = [await freePort(), site.directory("mnt")];
  const data = drives.flatMap((drive) => ["--data", drive]);
  const server = await site.service([program, "server", "start", ...data, "--listen", `127.0.0.1:${port}`], port);
  await site.must(program, "mount", "--server", `127.0.0.1:${port}`, mount);
  let output = "";
  for (const text of scripts) output = await site.must("bash", "-ec", text, "tree", mount);
  await site.must(program, "umount", mount);
  await server.stop();
  return output;
}

interface Setting {
  readonly today: string;
  readonly from: readonly string[];
  readonly data: readonly [string, string];
  readonly tree: string;
  readonly words: readonly string[];
  /** Where the upgrade mounts both trees. */
  readonly workplace: string;
}

async function oldFileSystem(site: Site, release: string | null): Promise<Setting> {
  const today = script(join(site.base, "cfs"), `exec ${[process.execPath, ...programArguments([])].map(shellWord).join(" ")} "$@"`);
  const from = ["old1", "old2", "old3"].map((name) => site.directory(name));
  const data = [site.directory("new1"), site.directory("new2")] as const;
  const tree = await onDrives(site, release ?? today, from, [makeTree, describeTree]);
  const words = [today, "upgrade", "--old-cfs", release ?? today, "--from", ...from, "--data", data[0], "--data", data[1]];
  const { dev, ino } = statSync(data[0], { bigint: true });
  return { today, from, data, tree, words, workplace: `/run/cfs-upgrade-${dev}-${ino}` };
}

async function leftovers(site: Site, workplace: string): Promise<string[]> {
  const processes = (await site.must("ps", "-eww", "-o", "args")).split("\n");
  return [
    ...processes.filter((line) => line.includes(`--data ${site.base}/`) || line.includes(workplace)),
    ...listCfsMounts().flatMap(({ mountpoint }) => (mountpoint.startsWith(workplace) ? [mountpoint] : [])),
    ...(existsSync(workplace) ? [workplace] : []),
  ];
}

const isSkipped = whySkipped("cfs upgrade") !== null;

test.skipIf(isSkipped)("an upgrade survives Ctrl-C, a kill and a wrong copy, and leaves nothing behind", { timeout: 300_000 }, async () => {
  await using site = new Site();
  const { today, data, tree, words, workplace } = await oldFileSystem(site, null);
  const rsync = (await site.must("sh", "-c", "command -v rsync")).trim();
  const withOwnRsync = [`PATH=${site.directory("bin")}:${process.env["PATH"]}`, ...words];
  const large = `${workplace}/new/m-large`;

  script(join(site.base, "bin/rsync"), `exec ${rsync} --bwlimit=20 "$@"`);
  const interrupted = await site.service(withOwnRsync, 0);
  await expect.poll(() => existsSync(large), patiently).toBe(true);
  expect(await interrupted.stop("SIGINT")).toBe(130);
  expect(await leftovers(site, workplace)).toEqual([]);

  const killed = await site.service(withOwnRsync, 0);
  await expect.poll(() => killed.output, patiently).toContain("still missing");
  await expect.poll(() => statSync(large, { throwIfNoEntry: false })?.size, patiently).toBeGreaterThan(0);
  await killed.stop("SIGKILL");
  await expect.poll(() => leftovers(site, workplace), { ...patiently, interval: 500 }).toEqual([]);
  const early = await site.run(today, "server", "start", "--listen", "127.0.0.1:0", "--data", data[0], "--data", data[1]);
  expect([early.code, early.stderr]).toEqual([1, expect.stringContaining("an upgrade that has not finished")]);

  const damage = `printf wrong | dd of=${large} bs=1 seek=2000000 conv=notrunc status=none; touch -r ${workplace}/old/m-large ${large}`;
  script(join(site.base, "bin/rsync"), `${rsync} "$@" || exit; case "$*" in *progress2*) ${damage};; esac`);
  const wrong = await site.run(...withOwnRsync);
  expect([wrong.code, wrong.stderr]).toEqual([1, expect.stringContaining("differs in 1 of its entries: /m-large: different content")]);
  expect(await leftovers(site, workplace)).toEqual([]);

  expect(JSON.parse(await site.must(...words, "--json"))).toMatchObject({ entryCount: 13, isResumed: true, copiedBytes: 3_000_000 });
  expect(await leftovers(site, workplace)).toEqual([]);
  expect(await onDrives(site, today, data, [describeTree])).toBe(tree);
  expect((await site.run(...words)).stderr).toContain("holds a file system already");
});

test.skipIf(isSkipped)("drives of commit 6281954 are copied, and go on working", { timeout: buildMs }, async () => {
  const release = await builtRelease("6281954");
  await using site = new Site();
  const { today, from, data, tree, words } = await oldFileSystem(site, release);
  const refused = await site.run(today, "server", "start", "--listen", "127.0.0.1:0", ...from.flatMap((drive) => ["--data", drive]));
  expect(refused.stderr).toContain("cfs upgrade --old-cfs");
  expect((await site.run(...words.with(3, today))).stderr).toContain("too new to read the old drives");
  expect(readdirSync(data[0])).toEqual([]);

  expect(await site.must(...words)).toContain("both trees are equal: 13 entries");
  expect(await onDrives(site, today, data, [describeTree])).toBe(tree);
  expect(await onDrives(site, release, from, [describeTree])).toBe(tree);
});
