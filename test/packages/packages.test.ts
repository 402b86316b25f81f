/** The packages, as their users install them. Needs root, FUSE, micromamba and Debian's mirror. */
import { copyFileSync, existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { machine, tmpdir } from "node:os";
import { join, relative } from "node:path";
import { ownVersion } from "@cfs/core";
import { S3Server } from "@cfs/object-store/testing";
import { freePort, programArguments, run, scriptArguments } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { Collector } from "../insight/collector.ts";
import { newSite, whyNoMachines } from "../install/machines.ts";
import { RawClient } from "../nfs/raw-client.ts";
import { patiently, Site } from "../nfs/site.ts";
import { isLong, whySkipped } from "../settings.ts";
import { redHatRoot } from "./red-hat-root.ts";

const root = join(import.meta.dirname, "../..");
const timeout = 850_000;
const version = ownVersion();
const archive = `cfs-${version}-linux-${machine()}`;
let out = "";
let cfs = "";

async function must(program: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(program, args, { cwd: out, timeoutMs: timeout });
  if (code !== 0) throw new Error(`${program} ended with ${code}: ${stdout}${stderr}`);
  return stdout;
}

function build(...args: string[]): Promise<string> {
  return must(process.execPath, ...scriptArguments(join(root, "scripts/package.ts"), ["--fast", ...args]));
}

function fileOf(suffix: string, folder = out): string {
  return join(folder, readdirSync(folder).find((name) => name.endsWith(suffix)) ?? suffix);
}

function copyDebs(folder: string): void {
  copyFileSync(fileOf(".deb"), join(folder, "old.deb"));
  copyFileSync(fileOf(".deb", join(out, "next")), join(folder, "new.deb"));
}

function runIn(folder: string, script: string): Promise<string> {
  copyFileSync(join(import.meta.dirname, script), join(folder, "tmp", script));
  return must("bash", join(import.meta.dirname, "in-root.sh"), folder, `/tmp/${script}`);
}

async function minimalDebian(release: string): Promise<string> {
  const kept = join(root, `.toolchain/debian-${release}`);
  if (existsSync(kept)) return kept;
  rmSync(`${kept}.new`, { recursive: true, force: true });
  await must("debootstrap", "--variant=minbase", "--include=fuse3,systemd", release, `${kept}.new`);
  renameSync(`${kept}.new`, kept);
  return kept;
}

describe.skipIf(whySkipped("the packages") !== null)("the packages", { timeout }, () => {
  beforeAll(async () => {
    out = mkdtempSync(join(tmpdir(), "cfs-packages-"));
    await build("--out", out);
    await build("deb", "--version", "99.0.0", "--out", "next");
    await must("tar", "-xf", `${archive}.tar.gz`);
    cfs = join(out, archive, "bin/cfs");
  }, timeout);
  afterAll(() => rmSync(out, { recursive: true, force: true }));

  test("have the files for Prometheus and Grafana, and the manual that the alerts lead to", async () => {
    const folders = { "cfs/prometheus": "deploy/prometheus", "cfs/grafana": "deploy/grafana", "doc/cfs/operating": "docs/operating" };
    for (const [own, source] of Object.entries(folders))
      expect(await must("diff", "-r", join(out, archive, "share", own), join(root, source))).toBe("");
  });

  test("have the reference of all commands, which their program prints too", async () => {
    for (const page of [readFileSync(join(out, archive, "share/doc/cfs/reference.md"), "utf8"), await must(cfs, "reference")])
      expect(page).toContain("\n## cfs admin drive replace\n");
  });

  test("have checksums and licences", async () => {
    expect((await must("sha256sum", "--check", "SHA256SUMS")).match(/: OK$/gm)).toHaveLength(6);
    const licences = readFileSync(join(out, archive, "share/doc/cfs/licences.txt"), "utf8");
    // The second mention stands above the text.
    for (const name of [
      "Node",
      "conda-forge rocksdb",
      "conda-forge isa-l",
      "conda-forge libstdcxx",
      "npm commander",
      `npm @duckdb/node-bindings-linux-${process.arch}`,
      "npm uplot",
      "crate rustls",
    ])
      expect(licences.match(new RegExp(`^${name} \\d`, "gm"))?.length, name).toBeGreaterThan(1);
    expect(licences).toContain("re2, snappy, zstd");
  });

  const releases = isLong ? ["bookworm", "trixie"] : ["bookworm"];
  test.each(releases)("on %s the Debian package serves, mounts, survives an upgrade, and leaves the data", async (release) => {
    await must("cp", "-a", await minimalDebian(release), release);
    copyDebs(join(out, release, "tmp"));
    expect(await runIn(join(out, release), "debian.sh")).toMatch(/^uid=\d+\(cfs\)/m);
  });

  test.each(isLong ? ["2.34", "2.39"] : ["2.34"])("with glibc %s of the RHEL family the RPM package serves and mounts", async (glibc) => {
    const folder = await redHatRoot(out, glibc);
    await must("rpm", "--root", folder, "--nodeps", "--noscripts", "--install", fileOf(".rpm"));
    expect(await runIn(folder, "serve-and-mount.sh")).toContain("served and mounted");
  });

  test.skipIf(whyNoMachines() !== null)(
    "under systemd an upgrade restarts nothing, and a removal stops and disables the units",
    async () => {
      // The machine sees the checkout, but has a /tmp of its own.
      const debs = mkdtempSync(join(root, ".toolchain/debs-"));
      onTestFinished(() => rmSync(debs, { recursive: true }));
      copyDebs(debs);
      const host = await (await newSite())("n1", ["/srv/cfs/d1"]);
      const install = (name: string): Promise<string> => host.must(`dpkg --no-triggers -i /opt/cfs/${relative(root, debs)}/${name}`);
      const units = "cfs-server cfs-mount@mnt-cfs";
      const processes = (): Promise<string> => host.must(`systemctl show --value -p InvocationID -p SubState ${units}`);
      await host.must("rm /usr/local/bin/cfs");
      await install("old.deb");
      await host.must("cfs setup init --shards 2 --data /srv/cfs/d1 && cfs setup mount /mnt/cfs");
      const before = await processes();
      expect(before.match(/running/g)).toHaveLength(2);
      await install("new.deb");
      expect(await processes()).toBe(before);
      await host.must("echo kept >/mnt/cfs/file && dpkg --no-triggers --purge cfs");
      expect(await processes()).not.toContain("running");
      expect(await host.must("find /etc/systemd/system -type l -name 'cfs-*'")).toBe("");
      await install("new.deb");
      expect(await host.must(`systemctl start ${units} && cat /mnt/cfs/file`)).toBe("kept\n");
    },
  );

  test("lintian finds no error, and no fault in a manual page", async () => {
    // The spelling check reads each string of Node and the libraries, and never reports an error.
    const flags = ["--allow-root", "--fail-on", "error", "--dont-check-part", "binaries/spelling"];
    expect(await must("lintian", ...flags, fileOf(".deb"))).not.toMatch(/^E:|groff|whatis/m);
  });

  test("the RPM package installs a program that runs, and its removal leaves the configuration", async () => {
    const rpm = (...args: string[]): Promise<string> => must("rpm", "--root", join(out, "rpm"), "--nodeps", "--noscripts", ...args);
    expect(await must("rpm", "-qp", "--provides", "--requires", fileOf(".rpm"))).not.toContain(".so");
    await rpm("--install", fileOf(".rpm"));
    expect(await must("rpm/usr/bin/cfs", "version")).toContain(`cfs ${version} `);
    writeFileSync(join(out, "rpm/etc/cfs/server.yaml"), "");
    await rpm("--erase", "cfs");
    expect(await must("find", "rpm/etc", "rpm/usr", "!", "-type", "d")).toBe("rpm/etc/cfs/server.yaml\n");
  });

  test("the npm package installs without a network, and its server outlives its files", async () => {
    await using site = new Site();
    await using s3 = await S3Server.start();
    const prefix = site.directory("npm");
    await site.must("npm", "install", "--global", "--offline", "--prefix", prefix, fileOf(".tgz"));
    expect(await site.must("-C", join(prefix, "lib"), process.execPath, "-p", 'require("cfs").connect.name')).toBe("connect\n");
    const address = `127.0.0.1:${await freePort()}`;
    Object.assign(site.env, s3.env, { AWS_EC2_METADATA_DISABLED: "true", CFS_SERVER: address });
    const flags = ["--data", site.directory("drive"), "--listen", address, "--http", "127.0.0.1:0"];
    await site.service([join(prefix, "bin/cfs"), "server", "start", ...flags], 0);
    rmSync(prefix, { recursive: true });
    const { url } = JSON.parse(await site.must(cfs, "admin", "dashboard", "--json")) as { url: string };
    expect(await (await fetch(new URL("app.js", url))).text()).toContain("Who has filled it");
    // Only now does the server load the code of the tier.
    await site.must(cfs, "admin", "tier", "set", "--s3", `s3://${s3.bucket}/cfs`, "--s3-endpoint", s3.endpoint);
    expect(await site.must(cfs, "admin", "tier", "status")).toContain(`s3://${s3.bucket}/cfs`);
  });

  test("the program has the libraries for traces", async () => {
    using collector = await Collector.start();
    await using site = new Site();
    const [port, config] = [await freePort(), join(site.base, "nfs.yaml")];
    writeFileSync(config, `{ listen: ${port}, stores: { ram: { type: memory, size: 64M } }, shares: [{ name: /ram, metadata: ram }] }`);
    await site.service([cfs, "gateway", "nfs", "--config", config, "--trace-endpoint", collector.url, "--trace-ratio", "1"], port);
    using client = await RawClient.connect({ port });
    await client.write(await client.create(await client.mount("/ram"), "file"), 0, "text");
    await expect.poll(() => collector.texts).toContain("nfs: write");
  });

  test("npm installs a clone", async () => {
    await must("npm", "install", "--global", "--prefix", "from-git", `git+file://${root}`);
    expect(existsSync(join(out, "from-git/bin/cfs"))).toBe(true);
    expect(existsSync(join(out, "from-git/lib/node_modules/cfs/pnpm-lock.yaml"))).toBe(true);
    // The first run compiles, which takes minutes with optimization.
    const quickly = ["OPT_LEVEL=0", "LTO=off", "DEBUG=false"].map((setting) => `CARGO_PROFILE_RELEASE_${setting}`);
    expect(await must("env", ...quickly, "from-git/bin/cfs", "--version")).toBe(`${version}\n`);
  });

  test("the code cache fits, and a stack names the lines of the sources", async () => {
    writeFileSync(join(out, "defect.cjs"), 'require("node:os").release = () => null.defect;');
    const env = { ...process.env, NODE_DEBUG: "cfs", NODE_OPTIONS: `--require ${join(out, "defect.cjs")}` };
    const { stderr } = await run(cfs, ["version"], { env, timeoutMs: timeout });
    expect(new Set(stderr.match(/code cache \w+/g))).toEqual(new Set(["code cache used"]));
    const source = "packages/cli/src/commands/version.ts";
    const lines = readFileSync(join(root, source), "utf8").split("\n");
    expect(stderr).toContain(`at runVersion (${source}:${lines.findIndex((line) => line.includes("release()")) + 1})`);
  });

  test("bash completes commands and flags", async () => {
    const script = 'source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _cfs cfs "${@: -1}"; echo "${COMPREPLY[@]}"';
    const complete = (line: string): Promise<string> =>
      must("bash", "-c", script, `${archive}/share/bash-completion/completions/cfs`, ...line.split(" "));
    expect(await complete("cfs admin tok")).toBe("token\n");
    expect(await complete("cfs server start --data /srv --lis")).toBe("--listen\n");
  });

  const fixture = join(root, "test/releases/fixture.sh");
  async function expectManifest(folder: string, kind: string, end: string, program: readonly string[]): Promise<void> {
    await using site = new Site();
    await site.isolate();
    const directory = site.directory("fixture");
    await site.must("tar", "--xattrs", "--xattrs-include=*", "--acls", "-C", directory, "-xf", join(folder, `${kind}-${end}.tar.gz`));
    const found = await site.must("bash", fixture, "show", kind, directory, ...program);
    expect(found).toBe(readFileSync(join(folder, `${kind}.manifest`), "utf8"));
  }

  // These start all kinds of workers.
  test.each(["server", "pool", "nfs", "cluster", "bucket", "volumes"])("the archive opens an old %s", (kind) =>
    expectManifest(join(root, "test/releases/e887cd6e"), kind, "killed", [cfs]),
  );

  test("a checkout opens the tables that the RocksDB of the archive wrote", async () => {
    await must("unshare", "--net", "--uts", "bash", fixture, "make", "server", out, cfs);
    expect(await must("tar", "-tf", "server-stopped.tar.gz")).toMatch(/\.sst$/m);
    for (const end of ["stopped", "killed"]) await expectManifest(out, "server", end, [process.execPath, ...programArguments([])]);
  });

  test("the script of the containers makes a cluster of three, and starts it again", async () => {
    await using site = new Site();
    await site.isolate();
    const addresses = [1, 2, 3].map((number) => `127.0.0.1${number}:9400`);
    Object.assign(site.env, { CFS_SERVER: addresses.join(), PATH: `${join(cfs, "..")}:${process.env["PATH"]}` });
    const script = join(root, "deploy/container-server.sh");
    const health = async (): Promise<string> => (await site.run(cfs, "admin", "status")).stdout;
    for (let round = 0; round < 2; round++) {
      const servers = await Promise.all(addresses.map((address, at) => site.service([script, address, site.directory(`n${at}`)], 0)));
      await expect.poll(health, { ...patiently, interval: 1000 }).toMatch(/may fail now .*1 server/);
      await Promise.all(servers.map((server) => server.stop()));
    }
  });
});
