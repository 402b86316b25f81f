/** The NBD clients of libnbd, qemu and fio on every back end; import and export. */
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, statSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { MiB, Site } from "./site.ts";

test.each(["memory", "file", "s3", "cluster"] as const)("real clients use a volume: %s", async (kind) => {
  await using site = await Site.open(kind);
  await site.start("--listen", site.path("nbd.sock"));
  await site.volume("create", "db", "--size", "64M");
  await site.qemuIo("db", "write -P 7 1M 3M", "discard 2M 4k", "write -z 3M 1M", "read -P 0 2M 4k", "read -P 7 1M 1M");
  await site.api("snapshot", { name: "db", snapshot: "monday" });
  const uri = String((await site.api("mount", { name: "db", client: "vm" }))["uri"]);
  const features = { can_flush: true, can_fua: true, can_trim: true, can_zero: true, can_multi_conn: true };
  expect(JSON.parse(await site.must("nbdinfo", "--json", uri))).toMatchObject({ protocol: "newstyle-fixed", exports: [features] });
  expect(await site.must("nbdinfo", "--list", site.uri(""))).toContain('export="db@monday"');
  await expect(site.qemuIo("db", "write 0 4k")).rejects.toThrow("volume db is attached to vm");
  await expect(site.qemuIo("none", "write 0 4k")).rejects.toThrow("there is no volume none");

  const job = ["--rw=randwrite", "--bsrange=512-64k", "--size=8M", "--iodepth=16", "--verify=crc32c"];
  await site.must("fio", "--name=verify", "--ioengine=nbd", `--uri=${uri}`, ...job);
  writeFileSync(site.path("image"), randomBytes(5 * MiB));
  truncateSync(site.path("image"), 64 * MiB);
  await site.must("nbdcopy", "--connections=4", "--threads=4", "--flush", "image", uri);
  if (kind !== "memory") {
    expect(await site.stop("SIGTERM")).toBe(0);
    // The bucket alone must be enough.
    if (kind === "s3") site.store.splice(1, 1, site.path("other"), "--take-over");
    await site.start("--listen", site.path("nbd.sock"));
  }
  await site.must("qemu-img", "compare", "image", `nbd+unix:///db/ro?socket=${site.path("nbd.sock")}`);
  const map = JSON.parse(await site.must("nbdinfo", "--map", "--json", site.uri("db@monday"))) as { length: number; type: number }[];
  expect(map.map(({ length, type }) => (type === 0 ? length : -length))).toEqual([-MiB, MiB, -4096, MiB - 4096, -61 * MiB]);
});

test("import and export keep holes, and go on after kill -9", async () => {
  await using site = await Site.open("file");
  await site.must("qemu-img", "create", "-f", "qcow2", "in,1.qcow2", "20G");
  await site.must("qemu-io", "-t", "unsafe", "-c", "write -P 1 1M 129M", "-c", "write -P 2 19G 64k", "in,1.qcow2");
  // This qemu-img notes its calls. With $KILL it kills cfs after it has copied the second piece.
  const kill = `case "$KILL$*" in 1convert*'"offset":'[1-9]*) kill -9 $PPID;; esac`;
  writeFileSync(site.path("qemu-img"), `#!/bin/sh\necho "$*" >> calls\nPATH=\${PATH#*:} qemu-img "$@" || exit\n${kill}\n`, { mode: 0o755 });
  Object.assign(site.env, { PATH: `${site.base}:${site.env["PATH"]}`, TMPDIR: site.base });
  const killed = async (...args: string[]): Promise<void> => {
    site.env["KILL"] = "1";
    await expect(site.volume(...args)).rejects.toThrow("ended with 255");
    site.env["KILL"] = "";
  };
  const resumed = { code: 0, stderr: expect.stringContaining("goes on at 129 MiB") as string };

  await killed("import", "in,1.qcow2", "db");
  await site.start();
  await expect(site.qemuIo("db", "read 0 4k")).rejects.toThrow('is in the state "importing"');
  expect(await site.run("cfs", "volume", "import", "in,1.qcow2", "db", ...site.store)).toMatchObject(resumed);
  await killed("export", "db", "out.qcow2");
  expect(existsSync(site.path("out.qcow2"))).toBe(false);
  await site.qemuIo("db", "write -P 3 19G 64k", "discard 2M 128M");
  expect(await site.run("cfs", "volume", "export", "db", "out.qcow2", ...site.store)).toMatchObject(resumed);
  await site.must("qemu-img", "compare", "in,1.qcow2", "out.qcow2");

  await site.volume("export", "db", "out.img");
  expect(statSync(site.path("out.img")).blocks * 512).toBeLessThan(2 * MiB);
  expect(JSON.parse(await site.volume("import", "out.img", "raw", "--json"))).toMatchObject({ allocatedBytes: MiB + 65536 });
  await site.must("qemu-img", "compare", site.uri("db"), site.uri("raw"));
  expect(await site.api("describe", { name: "db" })).toMatchObject({ snapshots: [] });
  // A sync for each write would take minutes for a fragmented GiB.
  expect(new Set(readFileSync(site.path("calls"), "utf8").match(/ -t \w+/g))).toEqual(new Set([" -t writeback"]));
  await site.must("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", "/etc/passwd", "thief.img");
  await expect(site.volume("import", "thief.img", "thief")).rejects.toThrow("takes data from /etc/passwd");
});

test("an export overwrites no other file, and an import mixes no two images", async () => {
  await using site = await Site.open("file");
  await site.volume("create", "db", "--size", "1M");
  writeFileSync(site.path("one.partial"), "precious");
  symlinkSync("one.partial", site.path("two.partial.progress"));
  for (const file of ["one", "two"]) await expect.soft(site.volume("export", "db", file)).rejects.toThrow("exists already");
  expect.soft(existsSync(site.path("one.partial")) && readFileSync(site.path("one.partial"), "utf8")).toBe("precious");

  await site.must("sh", "-c", "truncate -s 1M old new; touch -r old new");
  const failing = `#!/bin/sh\n[ "$1" != convert ] && PATH=\${PATH#*:} exec qemu-img "$@"\n`;
  writeFileSync(site.path("qemu-img"), failing, { mode: 0o755 });
  site.env["PATH"] = `${site.base}:${site.env["PATH"]}`;
  await expect(site.volume("import", "old", "copy")).rejects.toThrow("qemu-img ended with 1");
  await site.must("mv", "new", "old");
  await expect(site.volume("import", "old", "copy")).rejects.toThrow("a part of another image");
});

test("an export fails if qemu-img cannot write the tables of a qcow2 image at its end", async () => {
  await using site = await Site.open("file");
  writeFileSync(site.path("image"), randomBytes(MiB));
  await site.volume("import", "image", "db");
  const failing =
    '"file":{"driver":"blkdebug","inject-error":[{"event":"l2_update","errno":28,"state":2}],' +
    '"set-state":[{"event":"write_aio","new_state":2}],"image":{"driver":"file"';
  const edit = `s/"file":{"driver":"file"\\(.*\\)/${failing}\\1}/`;
  const script = `#!/bin/bash\nmapfile -t words < <(printf '%s\\n' "$@" | sed '${edit}')\nPATH=\${PATH#*:} exec qemu-img "\${words[@]}"\n`;
  writeFileSync(site.path("qemu-img"), script, { mode: 0o755 });
  site.env["PATH"] = `${site.base}:${site.env["PATH"]}`;
  await expect(site.volume("export", "db", "out.qcow2")).rejects.toThrow("Failed to flush");
  expect(existsSync(site.path("out.qcow2"))).toBe(false);
});
