/** `cfs top` names who loads what, through a mount and both gateways. Needs root and /dev/fuse. */
import { spawn } from "node:child_process";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { TopReply } from "@cfs/api";
import { shellWord } from "@cfs/core";
import { freePort, programArguments } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { RawClient } from "../nfs/raw-client.ts";
import { whySkipped } from "../settings.ts";
import { Site } from "../volumes/site.ts";

const reason = whySkipped("cfs top");
const [writer, reader, remote] = [4_001, 4_002, 4_003];
const patiently = { timeout: 40_000, interval: 200 };

/** Repeats a line of the shell until the result is disposed. */
function repeat(uid: number, line: string, cwd: string): Disposable {
  const child = spawn("sh", ["-c", `while :; do ${line}; sleep 0.1; done`], { uid, gid: uid, cwd, stdio: "ignore", timeout: 200_000 });
  return { [Symbol.dispose]: () => void child.kill("SIGKILL") };
}

/** Runs `cfs top` in a terminal of 60 columns and 20 lines, until it shows the text. */
async function onTerminal(site: Site, text: string): Promise<string> {
  const words = [process.execPath, ...programArguments(["top", ...site.store])].map(shellWord).join(" ");
  const child = spawn("script", ["-qec", `stty cols 60 rows 20; ${words}`, "/dev/null"], {
    env: { ...site.env, NO_COLOR: "1" },
    timeout: 120_000,
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  let shown = "";
  child.stdout.on("data", (bytes: Buffer) => (shown += bytes.toString()));
  await expect.poll(() => shown, patiently).toContain(text);
  child.stdin.write("q");
  await expect.poll(() => child.exitCode).toBe(0);
  return shown;
}

test.skipIf(reason !== null)("users, directories, an NFS client and a volume are named with their load", async () => {
  await using site = await Site.open("cluster");
  const cluster = site.cluster ?? expect.unreachable("the site has a cluster");
  const [{ path }, port] = [await cluster.mount(), await freePort()];
  for (const name of ["out", "in\nput", "shared"]) mkdirSync(join(path, name));
  for (const directory of [cluster.base, ...["out", "shared"].map((name) => join(path, name))]) chmodSync(directory, 0o777);
  // The mount has looked this name up before anybody watches.
  writeFileSync(join(path, "in\nput/large"), Buffer.alloc(1 << 20, 1), { flush: true });
  const { id } = JSON.parse(await site.volume("create", "disk", "--size", "8M", "--json")) as { id: string };
  const [nfs] = await Promise.all([site.spawn(["gateway", "nfs", ...site.store, "--listen", `127.0.0.1:${port}`]), site.start()]);
  onTestFinished(() => void nfs.kill("SIGKILL"));
  using client = await RawClient.connect({ port }, remote);
  const file = await client.create(await client.lookup(await client.mount("/cfs"), "shared"), "note");
  await client.write(file, 0, "read by NFS", 2);

  using _writing = repeat(writer, "head -c 100000 /dev/zero >out/result", path);
  using _reading = repeat(reader, "dd if='in\nput/large' of=/dev/null bs=1M iflag=direct", path);
  using _disk = repeat(0, `qemu-io -f raw -c 'write 0 64k' ${site.uri("disk")}; sleep 0.3`, site.base);
  const seen = async (): Promise<string[]> => {
    const measured = site.must("cfs", "top", "--json", ...site.store);
    while ((await Promise.race([measured, setTimeout(100, null)])) === null) await client.read(file);
    const { directories, users, files } = JSON.parse(await measured) as TopReply;
    const what = ({ readBytes, writtenBytes }: TopReply["total"]): string => `${readBytes > 0 ? "r" : ""}${writtenBytes > 0 ? "w" : ""}`;
    return [
      ...[...directories, ...files].map((row) => `${row.path} ${row.uids.join()} ${what(row.load)}`),
      ...users.map(({ uid, load }) => `${uid} ${what(load)}`),
    ];
  };
  const paths = [`/out ${writer} w`, `/in\\x0aput ${reader} r`, `/in\\x0aput/large ${reader} r`, `/shared ${remote} r`];
  const all = [...paths, `${writer} w`, `${reader} r`, `${remote} r`, expect.stringMatching(`^/.volumes/${id} 0 r?w$`)];
  await expect.poll(seen, patiently).toEqual(expect.arrayContaining(all));

  const shown = await onTerminal(site, `/out  ${writer}`);
  const frames = shown.split("\u001B[H").slice(1);
  const lines = frames.map((frame) => frame.replaceAll(/.\[[?\d]*[A-Za-z]/g, "").split(/\r*\n/));
  expect(new Set(lines.map(({ length }) => length))).toEqual(new Set([20]));
  expect(Math.max(...lines.flat().map(({ length }) => length))).toBeLessThanOrEqual(60);
  expect(shown.endsWith("\u001B[?25h\u001B[?1049l")).toBe(true);
});
