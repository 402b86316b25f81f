/** Which users of its machine a gateway without TLS serves. Needs root. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync } from "node:fs";
import { freePort } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { MiB, Site } from "./site.ts";

const [friend, stranger] = [2, 65_534];

test.skipIf(process.geteuid?.() !== 0)("each listener serves the users of --allow-user, and tells others that option", async () => {
  await using site = await Site.open("memory");
  chmodSync(site.base, 0o755);
  const socket = site.path("nbd.sock");
  await site.start("--listen", socket, "--allow-user", String(friend));
  await site.api("create", { name: "secret", sizeBytes: MiB });
  const commands = [
    ["qemu-nbd", "--list", "-b", "127.0.0.1", "-p", String(site.port)],
    ["qemu-nbd", "--list", "-k", socket],
    ["qemu-io", "-f", "raw", "-c", "write 0 4k", site.uri("secret")],
    ["curl", "-sS", "--fail-with-body", `http://127.0.0.1:${site.apiPort}/v1/volumes`],
  ];
  for (const command of commands) {
    const runAs = (uid: number) => site.run("setpriv", `--reuid=${uid}`, `--regid=${uid}`, "--clear-groups", ...command);
    expect(await runAs(friend)).toMatchObject({ code: 0 });
    const { code, stdout, stderr } = await runAs(stranger);
    expect([code === 0, stdout.includes("secret"), stdout + stderr]).toEqual([false, false, expect.stringContaining("--allow-user")]);
  }
});

test.skipIf(process.geteuid?.() !== 0)("a command asks the API of another user only with --server-user", async () => {
  await using site = await Site.open("memory");
  const port = await freePort();
  const script = `http.createServer((_, response) => response.end('{"volumes":[]}')).listen(${port}, "127.0.0.1", console.log)`;
  const other = spawn(process.execPath, ["-e", script], { uid: stranger, gid: stranger, cwd: "/", env: site.env });
  onTestFinished(() => void other.kill());
  await once(other.stdout, "data");
  const list = ["volume", "list", "--api", String(port)];
  await expect(site.must("cfs", ...list)).rejects.toThrow(`--server-user ${stranger}`);
  await site.must("cfs", ...list, "--server-user", String(stranger));
});
