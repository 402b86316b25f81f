/** A server that starts as its unit does, while disks are missing. Needs root and /dev/fuse. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, globSync, mkdirSync, readdirSync, readFileSync, renameSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { dirname } from "node:path";
import { MailServer } from "@cfs/notices/testing";
import { freePort, TestNode, withNodes } from "@cfs/testkit";
import type { NodeCluster } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { mailFlags, patiently } from "./mail-flags.ts";

const isSkipped = whySkipped("a boot with a dead disk") !== null;
const content = "synced ".repeat(100_000);

/** Each leaves an empty mount point. */
function unplug(...paths: readonly string[]): void {
  for (const path of paths) {
    renameSync(path, `${path}.away`);
    mkdirSync(path);
  }
}

function plug(...paths: readonly string[]): void {
  for (const path of paths) {
    rmdirSync(path);
    renameSync(`${path}.away`, path);
  }
}

function readOnly(folder: string): Disposable {
  execFileSync("mount", ["--bind", "-o", "ro", folder, folder]);
  return { [Symbol.dispose]: () => void execFileSync("umount", ["-l", folder]) };
}

type Boot = (wait?: string) => Promise<void>;

async function withServer(
  driveCount: number,
  mail: MailServer,
  body: (cluster: NodeCluster, node: TestNode, boot: Boot) => Promise<void>,
): Promise<void> {
  await withNodes({ nodes: 0 }, async (cluster) => {
    vi.stubEnv("HOME", cluster.base);
    onTestFinished(() => void vi.unstubAllEnvs());
    const node = new TestNode(cluster.base, 1, await freePort(), driveCount);
    cluster.nodes.push(node);
    const boot: Boot = (wait = "1s") => node.start(["start", "--no-index"], { ...cluster.environment, CFS_DRIVE_WAIT: wait });
    await node.start(["init", "--shards", "1", "--no-index"], cluster.environment);
    await node.end("SIGTERM");
    await boot();
    await cluster.cfsMust(["admin", "notify", "add", "ops", ...mailFlags(mail, cluster.base), "--server", node.address]);
    await body(cluster, node, boot);
  });
}

test.each(["cfs-server.service", "cfs-server@.service"])("%s asks for this start", (unit) => {
  expect(readFileSync(new URL(`../../deploy/${unit}`, import.meta.url), "utf8")).toMatch(/^Environment=CFS_DRIVE_WAIT=30s$/m);
});

test.skipIf(isSkipped)("a server waits for its disks, starts without one, and sends a mail", { timeout: 600_000 }, async () => {
  await using mail = await MailServer.listen();
  await withServer(3, mail, async (cluster, node, boot) => {
    const [first = "", second = ""] = node.data;
    const { path } = await cluster.mount();
    writeFileSync(`${path}/file`, content, { flush: true });
    await node.end("SIGKILL");

    unplug(...node.data);
    const booting = boot("1h");
    await expect.poll(() => readFileSync(node.logPath, "utf8"), patiently).toContain("waiting up to 3600 s");
    plug(...node.data);
    await booting;
    await expect.poll(() => node.output, patiently).toMatch(/with 3 drives\n/);
    await node.end("SIGKILL");

    unplug(first, second);
    await expect(boot()).rejects.toThrow("2 drives are missing");
    await expect(boot()).rejects.toThrow("2 drives are missing");
    expect(mail.subjects).toEqual(["test of ops", expect.stringMatching(/^critical: server 1 does not run: 2 drives are missing/)]);

    plug(second);
    await boot();
    expect(readFileSync(`${(await cluster.mount("again")).path}/file`, "utf8")).toBe(content);
    const texts = (): string => mail.mails.map(({ text }) => text).join("\n");
    await expect.poll(texts, patiently).toMatch(/^warning: drive .* is missing/m);
    await expect.poll(texts, patiently).toContain("ended: server 1 is back");
    expect(mail.mails.at(-1)?.text).toContain(`Host: ${hostname()}\nFiles: all files are readable\nMay fail now: `);
    expect(texts()).not.toMatch(/fragment|identity\.json/);
    expect(readdirSync(first)).toEqual([]);

    await node.end("SIGKILL");
    rmSync(globSync(`${cluster.base}/.cfs/*/journal-1.json`)[0] ?? "");
    await expect(boot()).rejects.toThrow("nothing shows that the others have the last writes");
  });
});

test.skipIf(isSkipped)("no boot leaves out the only drive with a synced write, or formats one", { timeout: 600_000 }, async () => {
  await using mail = await MailServer.listen();
  await withServer(2, mail, async (cluster, node, boot) => {
    const [last = "", early = ""] = node.data;
    const { path } = await cluster.mount();
    unplug(early);
    const drives = async (): Promise<string> => (await cluster.cfs(["admin", "drive", "list", "--server", node.address])).stdout;
    await expect.poll(drives, patiently).toContain("failed");
    writeFileSync(`${path}/file`, content, { flush: true });
    await node.end("SIGKILL");

    unplug(last);
    await expect(boot()).rejects.toThrow("there is no file system of cfs");
    expect(mail.subjects.at(-1)).toMatch(/^critical: server 1 does not run: there is no file system/);
    expect(node.data.flatMap((one) => readdirSync(one))).toEqual([]);

    plug(early);
    await expect(boot()).rejects.toThrow("only one drive has the last writes");

    plug(last);
    unplug(early);
    await boot();
    expect(readFileSync(`${(await cluster.mount("again")).path}/file`, "utf8")).toBe(content);
  });
});

test.skipIf(isSkipped)("with a read-only home, a lone drive takes no write", { timeout: 600_000 }, async () => {
  await using mail = await MailServer.listen();
  await withServer(2, mail, async (cluster, node, boot) => {
    const [last = "", early = ""] = node.data;
    const log = (): string => readFileSync(node.logPath, "utf8");
    const pauseCount = (): number => log().split("waits up to an hour").length - 1;
    const [folder = ""] = globSync(`${cluster.base}/.cfs/*/journal-1.json`).map((note) => dirname(note));
    let booting: Promise<unknown>;
    {
      using _mount = readOnly(folder);
      unplug(early);
      await expect.poll(pauseCount, patiently).toBe(1);
      expect(mail.subjects.at(-1)).toMatch(/^critical: server 1 does not run: a drive is away/);
      expect(mail.mails.at(-1)?.text).toContain(`make ${folder} writable`);
      await node.end("SIGKILL");
      booting = boot().catch(String);
      await expect.poll(pauseCount, patiently).toBe(2);
    }
    expect(await booting).toContain("cannot be changed (EROFS)");
    await boot();
    writeFileSync(`${(await cluster.mount()).path}/file`, content, { flush: true });
    await node.end("SIGKILL");
    unplug(last);
    plug(early);
    await expect(boot()).rejects.toThrow("only one drive has the last writes");
  });
});

test.skipIf(isSkipped)("a start with another home leaves no wrong note for the next boot", { timeout: 600_000 }, async () => {
  await using mail = await MailServer.listen();
  await withServer(2, mail, async (cluster, node, boot) => {
    const [last = "", early = ""] = node.data;
    const [note = ""] = globSync(`${cluster.base}/.cfs/*/journal-1.json`);
    const other = `${cluster.base}/other`;
    cpSync(`${cluster.base}/.cfs`, `${other}/.cfs`, { recursive: true });
    const byHand = async (...flags: string[]): Promise<void> => {
      await node.start(["start", "--no-index", ...flags], { ...cluster.environment, HOME: other });
      await node.end("SIGKILL");
    };
    await node.end("SIGKILL");
    {
      using _mount = readOnly(dirname(note));
      unplug(early);
      await expect(byHand("--degraded")).rejects.toThrow("cannot be changed (EROFS)");
      plug(early);
      await byHand();
    }
    // The note is still there, but no drive names it.
    expect(readFileSync(note, "utf8")).toContain("null");
    unplug(last);
    await expect(boot()).rejects.toThrow("nothing shows that the others have the last writes");
    plug(last);
    await boot();
    await expect.poll(() => existsSync(note), patiently).toBe(true);
    await node.end("SIGKILL");

    unplug(early);
    await byHand("--degraded");
    plug(early);
    unplug(last);
    await expect(boot()).rejects.toThrow("nothing shows that the others have the last writes");
  });
});

test.skipIf(isSkipped)("a drive that comes back does not stand in for its successor", { timeout: 600_000 }, async () => {
  await using mail = await MailServer.listen();
  await withServer(2, mail, async (cluster, node, boot) => {
    const [last = "", early = ""] = node.data;
    const [note = ""] = globSync(`${cluster.base}/.cfs/*/journal-1.json`);
    const { path } = await cluster.mount();
    const hasLoneDrive = (): boolean => {
      writeFileSync(`${path}/file`, content, { flush: true });
      return !readFileSync(note, "utf8").includes("null");
    };
    unplug(early);
    await expect.poll(hasLoneDrive, patiently).toBe(true);
    mkdirSync(`${cluster.base}/successor`);
    await cluster.cfsMust(["admin", "drive", "add", `${cluster.base}/successor`, "--server", node.address]);
    await expect.poll(hasLoneDrive, patiently).toBe(false);
    await node.end("SIGKILL");

    plug(early);
    unplug(last);
    await expect(boot()).rejects.toThrow("nothing shows that the others have the last writes");
  });
});
