/**
 * A cluster from the outside: needs root, /dev/fuse and network namespaces. One machine has the
 * server, the other one mounts it with nothing but a token.
 */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { chmod, chown, mkdir, readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { serverHost, TwoMachines, whyNoNamespaces } from "./two-machines.ts";

const port = 22_940;
const server = `${serverHost}:${port}`;
const operator = "operator";
const reason = whySkipped("trust") ?? whyNoNamespaces();
if (reason !== null) console.warn(`trust between machines is not tested: ${reason}`);

describe.skipIf(reason !== null)("a cluster and another machine", () => {
  let machines: TwoMachines;
  let data: readonly string[];
  let firstToken: string;
  let stop: () => Promise<void>;

  beforeAll(async () => {
    machines = new TwoMachines();
    data = ["d1", "d2"].flatMap((name) => ["--data", machines.directory(name)]);
    // It has run alone before, and keeps its data.
    const alone = await machines.serve(operator, "start", ...data, "--listen", `127.0.0.1:${port}`);
    const local = machines.directory("local");
    await machines.must(operator, "mount", "--server", `127.0.0.1:${port}`, local);
    await writeFile(join(local, "before"), "kept");
    await machines.must(operator, "umount", local);
    await alone.stop();
    const cluster = await machines.serve(operator, "init", ...data, "--listen", `0.0.0.0:${port}`, "--advertise", server);
    ({ stop } = cluster);
    firstToken = (JSON.parse(cluster.out) as { readonly clientToken: string }).clientToken;
  });

  afterAll(() => machines.dispose());

  async function newToken(...flags: string[]): Promise<string> {
    const { code, out, err } = await machines.here(
      operator,
      "admin",
      "token",
      "create",
      "--client",
      ...flags,
      "--server",
      `127.0.0.1:${port}`,
      "--json",
    );
    expect(err).toBe("");
    expect(code).toBe(0);
    return (JSON.parse(out) as { readonly token: string }).token;
  }

  test("a token is all that a mount needs, once", async () => {
    expect(await machines.mount("ada", "ada-mount", "--token", firstToken)).toMatchObject({ code: 0 });
    const file = join(machines.folder, "ada-mount", "before");
    expect(await readFile(file, "utf8")).toBe("kept");
    await writeFile(file, "changed");
    const again = await machines.mount("eve", "eve-mount", "--token", firstToken);
    expect([again.code, again.err]).toEqual([1, expect.stringContaining("KEY_REJECTED")]);
    expect(again.err).toContain("used already");
    const without = await machines.mount("eve", "eve-mount", "--server", server);
    expect([without.code, without.err]).toEqual([1, expect.stringContaining("has no certificate")]);
  });

  test("root of a machine without the grant is nobody", async () => {
    const shared = join(machines.folder, "ada-mount", "shared");
    await mkdir(shared);
    await chmod(shared, 0o777);
    await writeFile(join(shared, "secret"), "of root", { mode: 0o600 });
    expect(await machines.mount("bob", "bob-mount", "--token", await newToken())).toMatchObject({ code: 0 });
    const seen = join(machines.folder, "bob-mount");
    await expect(mkdir(join(seen, "mine"))).rejects.toThrow(/EACCES/);
    await expect(readFile(join(seen, "shared", "secret"))).rejects.toThrow(/EACCES/);
    await writeFile(join(seen, "shared", "of-bob"), "x");
    expect((await stat(join(seen, "shared", "of-bob"))).uid).toBe(65_534);
    const denied = await machines.there("bob", "admin", "drive", "add", "/srv/new", "--server", server);
    expect(denied.err).toMatch(/NOT_PERMITTED.*--grant admin/s);
  });

  test("the user of the server still manages the cluster after a mount with a token", async () => {
    expect(await machines.mount(operator, "own-mount", "--token", await newToken())).toMatchObject({ code: 0 });
    await machines.must(operator, "umount", join(machines.folder, "own-mount"));
    await newToken();
  });

  test("a machine with a range of ids cannot act as other users", async () => {
    for (const id of [1_000, 2_000]) {
      const path = join(machines.folder, "ada-mount", "shared", `of-${id}`);
      await writeFile(path, "private", { mode: 0o600 });
      await chown(path, id, id);
    }
    expect(await machines.mount("cem", "cem-mount", "--token", await newToken("--grant", "ids:2000-2999"), "--allow-other")).toMatchObject({
      code: 0,
    });
    const cwd = join(machines.folder, "cem-mount", "shared");
    const read = (id: number): Promise<unknown> => promisify(execFile)("cat", [`of-${id}`], { cwd, uid: id, gid: id });
    expect(await read(2_000)).toMatchObject({ stdout: "private" });
    await expect(read(1_000)).rejects.toThrow(/Permission denied/);
    await machines.must(operator, "admin", "snapshot", "create", "/shared", "--name", "s", "--server", `127.0.0.1:${port}`);
    const readOld = (id: number): Promise<unknown> => promisify(execFile)("cat", [`.snapshots/s/of-${id}`], { cwd, uid: id, gid: id });
    expect(await readOld(2_000)).toMatchObject({ stdout: "private" });
    await expect(readOld(1_000)).rejects.toThrow(/Permission denied/);
    // Root is nobody here, although its kernel has the pages by now.
    await expect(readFile(join(cwd, ".snapshots/s/of-2000"))).rejects.toThrow(/EACCES/);
    await machines.must(operator, "admin", "snapshot", "delete", "s", "--server", `127.0.0.1:${port}`);
  });

  test("a token of another cluster goes nowhere", async () => {
    const otherPort = port + 1;
    const other = await machines.serve("other", "init", "--data", machines.directory("d3"), "--listen", `0.0.0.0:${otherPort}`);
    const { clientToken } = JSON.parse(other.out) as { readonly clientToken: string };
    const wrong = await machines.mount("eve", "eve-mount", "--server", server, "--token", clientToken);
    expect([wrong.code, wrong.err]).toEqual([1, expect.stringContaining("the token was not sent")]);
    await other.stop();
  });

  test("a mount goes on after a restart of the server, and ends when its certificate is revoked", async () => {
    await stop();
    ({ stop } = await machines.serve(operator, "start", ...data, "--listen", `0.0.0.0:${port}`, "--advertise", server));
    const mountpoint = join(machines.folder, "ada-mount");
    await writeFile(join(mountpoint, "after"), "the restart");
    const revoked = await machines.here(operator, "admin", "client", "revoke", `ada-mount-is-unknown`, "--server", `127.0.0.1:${port}`);
    expect(revoked.err).toContain("NOT_FOUND");
    const { out } = await machines.here(operator, "admin", "client", "list", "--server", `127.0.0.1:${port}`, "--json");
    const { clients } = JSON.parse(out) as { readonly clients: readonly { readonly mountpoint: string; readonly certificate: string }[] };
    const certificate = clients.find((client) => client.mountpoint === mountpoint)?.certificate ?? "";
    expect(await machines.here(operator, "admin", "client", "revoke", certificate, "--server", `127.0.0.1:${port}`)).toMatchObject({
      code: 0,
    });
    for (;;) {
      const failure = await writeFile(join(mountpoint, "after"), "the end").then(
        () => null,
        (error: unknown) => error,
      );
      if (failure !== null) break;
      await delay(50);
    }
    await expect(stat(join(mountpoint, "unknown"))).rejects.not.toThrow(/ENOENT/);
    const back = await machines.mount("ada", "ada-again", "--server", server);
    expect([back.code, back.err]).toEqual([1, expect.stringContaining("KEY_REVOKED")]);
  });

  test("the audit log has all of it, and no secret is anywhere", async () => {
    const { code, out } = await machines.here(operator, "admin", "audit", "--server", `127.0.0.1:${port}`);
    expect(code).toBe(0);
    for (const part of ["create cluster", "enrol", "used already", "create token", "revoke"]) expect(out).toContain(part);
    const written = machines.log + out + readFileSync(join(machines.folder, "d1", "audit.log"), "utf8");
    expect(written).not.toContain("PRIVATE KEY");
    expect(written).not.toContain(firstToken.slice("cfs-client-".length, 40));
  });
});
