/** Needs root and FUSE. `cfs salvage` on drives of a release, and on drives with all features. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { mkdir, open, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { programArguments, withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { expectSalvaged, noise, report, shell } from "./reports.ts";

const isSkipped = whySkipped("salvage") !== null;
const releases = join(import.meta.dirname, "../releases");
const manifest = (path: string): Promise<string> => shell('bash "$1/manifest.sh" "$2" | grep -av cfs-salvage', releases, path);
const digest = (path: string): Promise<string> => shell('cd "$1"; find . -printf "%p %C@\\n" -type f -exec cksum {} +', path);

test.skipIf(isSkipped)("read-only drives of a release give all, also without their state", { timeout: 400_000 }, async () => {
  const base = mkdtempSync(join(tmpdir(), "cfs-salvage-"));
  onTestFinished(async () => void (await shell('umount -l "$1/ro" || true; rm -rf "$1"', base)));
  await shell('cd "$1"; mkdir rw ro; tar -C rw -xf "$2/e887cd6e/server-stopped.tar.gz"; mount --bind -o ro rw ro', base, releases);
  const data = ["d1", "d2", "d3"].map((name) => join(base, "ro", name));
  const expected = readFileSync(join(releases, "e887cd6e/server.manifest"), "utf8");
  // Two drives of three, so parity is needed.
  expect(await report(["salvage", "--to", `${base}/all`], data.slice(1))).toMatchObject({ code: 0, findings: [] });
  expect(await manifest(`${base}/all`)).toBe(expected);
  expect((await report(["salvage", "--to", `${base}/all`], data)).error?.code).toBe("NOT_EMPTY");

  await shell('rm -r "$1"/rw/d?/state', base);
  await report(["salvage", "--to", `${base}/journal`], data);
  expect(await shell('find "$1" -type f -exec sha256sum {} +', `${base}/journal`)).toContain(/(\w+) {2}\.\/large/.exec(expected)?.[1]);

  await shell('rm -r "$1"/rw/d?/{journal,identity.json}', base);
  const { code, findings } = await report(["salvage", "--to", `${base}/bare`], data);
  expect([code, readdirSync(`${base}/bare`)]).toEqual([3, ["cfs-salvage"]]);
  const pieces = findings.flatMap(({ savedAs }) => (savedAs === undefined ? [] : [readFileSync(join(base, "bare", savedAs))]));
  const large = readFileSync(`${base}/all/large`).subarray(1 << 20, 2 << 20);
  expect(pieces.some((piece) => piece.subarray(1 << 20, 2 << 20).equals(large))).toBe(true);
});

test.skipIf(isSkipped)("encrypted drives with snapshots, shared chunks and deltas stay untouched", { timeout: 400_000 }, async () => {
  const prepare = (node: TestNode): void => {
    writeFileSync(`${node.logPath}.key`, noise("key", 32).toString("hex"), { mode: 0o600 });
    node.flags = ["--drive-key-file", `${node.logPath}.key`];
  };
  await withNodes({ nodes: 1, drives: 1, prepare, serverFlags: ["--shards", "2"] }, async (cluster) => {
    const [node, mount, to] = [cluster.nodes[0] as TestNode, await cluster.mount(), join(cluster.base, "out")];
    const admin = async (...args: string[]): Promise<string> =>
      (await cluster.cfsMust(["admin", ...args, "--server", node.address])).stdout;
    const salvage = (...flags: string[]): ReturnType<typeof report> => report(["salvage", "--to", to, ...flags], node.data);
    await mkdir(join(mount.path, "d"));
    await Promise.all([
      admin("reduce", "set", "/d", "--dedupe", "on", "--compress", "zstd", "--after", "0"),
      admin("trash", "set", "/d", "--keep", "1d"),
    ]);
    const text = Buffer.from(noise("text", 200_000).toString("hex"));
    const similar = Buffer.from(text.map((byte, at) => (at % 9_000 === 0 ? 33 : byte)));
    const files = new Map<string, Buffer>([
      ["d/one", text],
      ["d/equal", text],
      ["d/similar", similar],
      ["d/ -\n..", text],
    ]);
    for (const [name, bytes] of files) await writeFile(join(mount.path, name), bytes, { flush: true });
    await admin("reduce", "status", "/d", "--wait");
    await admin("snapshot", "create", "/d", "--name", "before");
    files.set("cfs-salvage/snapshots/before/one", text).set("d/one", noise("later", 9_000)).set("d/clone", similar);
    await writeFile(join(mount.path, "d/one"), noise("later", 9_000));
    await cluster.cfsMust(["clone", join(mount.path, "d/similar"), join(mount.path, "d/clone")]);
    await shell(
      'cd "$1"; echo gone >d/gone; rm d/gone; ln -s .. cfs-salvage; truncate -s 1T sparse; echo end >>sparse; sync .',
      mount.path,
    );
    expect((await salvage(...node.flags)).error?.code).toBe("BUSY");
    await mount.umount();
    await node.end("SIGKILL");

    const before = await digest(node.data.join());
    expect((await salvage()).error?.code).toBe("NO_KEY");
    const result = await salvage(...node.flags);
    expect(result.findings).toMatchObject([{ kind: "lost", path: "/cfs-salvage" }]);
    expectSalvaged(result, to, files);
    expect(await shell('cd "$1"; tail -c 4 sparse; cat cfs-salvage/trash/*-gone', to)).toBe("end\ngone\n");
    expect(await digest(node.data.join())).toBe(before);
  });
});

test.skipIf(isSkipped)("the end of a journal gives each file its own bytes of a shared entry", { timeout: 400_000 }, async () => {
  await withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "1"] }, async (cluster) => {
    const [node, to] = [cluster.nodes[0] as TestNode, join(cluster.base, "out")];
    // A compaction takes the first entries away, so nothing can be replayed.
    const earlier = await cluster.mount("earlier");
    for (let count = 0; count < 3_000; count++) writeFileSync(join(earlier.path, "filler"), Buffer.alloc(4_000, count));
    await earlier.umount();
    await node.end("SIGTERM");
    const older = await shell('ls "$1"/journal/0*.log', node.data.join());
    await cluster.restart(node);
    const mount = await cluster.mount();
    const files = Array.from({ length: 60 }, (_, at) => noise(`file ${at}`, 5_000 + at));
    files.forEach((bytes, at) => writeFileSync(join(mount.path, String(at)), bytes));
    await mount.umount();
    await node.end("SIGKILL");
    await shell('rm -rf "$1/state" $2', node.data.join(), older);
    await report(["salvage", "--to", to], node.data);
    expect(files.filter((bytes, at) => !bytes.equals(readFileSync(`${to}/cfs-salvage/pieces/${at}`))).length).toBe(0);
  });
});

test.skipIf(isSkipped)("a salvage goes on after kills, and ends like one without them", { timeout: 400_000 }, async () => {
  await withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "1"] }, async (cluster) => {
    const [node, mount, to] = [cluster.nodes[0] as TestNode, await cluster.mount(), join(cluster.base, "out")];
    const fill =
      "for d in a b c; do mkdir $d; seq 9000 >$d/0; for n in {1..150}; do echo $n >$d/$n; done; ln a/0 $d/link; ln -s 0 $d/sym; done";
    await shell(`cd "$1"; mkdir cfs-salvage; ${fill}; sync .`, mount.path);
    await cluster.cfsMust(["admin", "snapshot", "create", "/", "--name", "kept", "--server", node.address]);
    await mount.umount();
    await node.end("SIGKILL");
    const salvage = (...flags: string[]): ReturnType<typeof report> => report(["salvage", "--to", to, ...flags], node.data);
    const killAt = async (path: string, meanwhile?: () => Promise<void>): Promise<void> => {
      const child = spawn(process.execPath, programArguments(["salvage", "--to", to, "--data", ...node.data]), { stdio: "ignore" });
      const ended = once(child, "exit");
      try {
        await expect.poll(() => existsSync(join(to, path)) && child.kill("SIGSTOP"), { interval: 1, timeout: 100_000 }).toBe(true);
        await meanwhile?.();
      } finally {
        child.kill("SIGKILL");
        await ended;
      }
    };
    const listing = (): Promise<string> =>
      shell('cd "$1"; find . -path "*/[abc]/*" -printf "%p %n %m %T@\\n" -type f -exec cksum {} + -o -printf "%p %m\\n" | sort', to);
    const [unbroken, expected] = [await salvage(), await listing()];
    await shell('rm -r "$1"', to);

    await killAt("a/9", async () => expect((await salvage()).error?.code).toBe("BUSY"));
    await using early = await open(join(to, "a/9"));
    expect((await salvage("--no-snapshots")).error?.message).toContain("other flags");
    await killAt("cfs-salvage/snapshots/kept/a/9");
    expect(await salvage()).toEqual({ ...unbroken, isResumed: true });
    expect(await listing()).toBe(expected);
    expect((await early.stat()).nlink, "the file was kept").toBe(1);
  });
});
