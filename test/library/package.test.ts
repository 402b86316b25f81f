/**
 * Needs root, gcc and micromamba. The npm package outside the checkout: its types, the programs
 * of the manual, the examples, and what it leaves in its process.
 */
import { chmodSync, copyFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { RawClient } from "../nfs/raw-client.ts";
import { patiently, Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

const root = join(import.meta.dirname, "../..");

/** The blocks of a page that are whole programs. */
function programsOf(page: string): string[] {
  return [...readFileSync(join(root, "docs/operating", page), "utf8").matchAll(/^```ts\n(import .*?)^```/gms)].map(([, code = ""]) => code);
}

const leftovers = `
import { readdirSync, readlinkSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
const listeners = () => process.eventNames().map((name) => String(name) + process.listenerCount(name)).join();
const before = listeners();
const { connect } = await import("cfs");
const held = () => ["fd", "task"].map((folder) => readdirSync("/proc/self/" + folder).length);
async function use() {
  await using fs = await connect({ token: process.env.CFS_TOKEN, cache: { directory: "cache", sizeBytes: 64 << 20 } });
  await fs.writeFile("/large", Buffer.alloc(9 << 20, 1), { flush: true });
  await fs.readFile("/large");
  await fs.open("/large");
  await fs.stat("/.snapshots").catch(() => {});
  if (listeners() !== before) throw new Error(listeners());
}
await use();
const first = held();
for (let count = 0; count < 4; count++) await use();
for (let look = 0; held().some((count, at) => count > first[at]); look++) {
  if (look === 100) throw new Error([first, held(), ...readdirSync("/proc/self/fd").map((fd) => { try { return readlinkSync("/proc/self/fd/" + fd) } catch { return "" } })].join(" "));
  gc();
  await setTimeout(300);
}
console.log("clean");`;

describe.skipIf(whySkipped("the npm package") !== null)("the npm package", () => {
  let site: Site, project: string, token: string;
  const asUser = (...words: string[]): string[] => [
    "-C",
    project,
    `HOME=${project}`,
    `CFS_TOKEN=${token}`,
    "NODE_COMPILE_CACHE=",
    "setpriv",
    "--reuid=4321",
    "--regid=4321",
    "--clear-groups",
    ...words,
  ];
  const node = (name: string, code: string): Promise<string> => {
    writeFileSync(join(project, name), code);
    return site.must(...asUser("./node", "--expose-gc", name));
  };

  beforeAll(async () => {
    site = new Site();
    chmodSync(site.base, 0o755);
    project = site.directory("project");
    await site.must(process.execPath, join(root, "scripts/package/node-library.ts"), join(site.base, "package"));
    await site.must("tar", "-C", site.base, "-cf", join(project, "cfs.tar"), "package");
    writeFileSync(join(project, "package.json"), '{ "type": "module" }');
    await site.must("npm", "install", "--offline", "--no-audit", "--prefix", project, join(project, "cfs.tar"));
    cpSync(join(project, "node_modules/cfs/library/examples"), project, { recursive: true });
    copyFileSync(process.env["CFS_TEST_NODE"] ?? process.execPath, join(project, "node"));
    await site.must("chown", "-R", "4321:4321", project);
    const port = await freePort();
    const server = `127.0.0.1:${port}`;
    const service = await site.start(["server", "init", "--data", site.directory("drive"), "--listen", server, "--json"], port);
    await vi.waitUntil(() => service.log.includes("this node serves"), patiently);
    ({ token } = JSON.parse(await site.cfs("admin", "token", "create", "--client", "--server", server, "--json")) as { token: string });
    // CommonJS can load it too.
    const open = `require("cfs").connect({ server: "${server}" }).then((fs) => fs.chmod("/", 0o777).finally(fs.close))`;
    await site.must("-C", project, "./node", "--input-type=commonjs", "-e", open);
  });

  afterAll(() => site[Symbol.asyncDispose]());

  test("the programs of the manual run without root, and their types are right", async () => {
    const programs = ["typescript.md", "extending.md"].flatMap(programsOf);
    const outputs: string[] = [];
    for (const [index, code] of programs.entries()) outputs.push(await node(`manual-${index}.ts`, code));
    expect(outputs).toEqual(["hello", "a second gateway", "a removed file is gone"].map((text): unknown => expect.stringContaining(text)));
    const compilerOptions = {
      strict: true,
      noEmit: true,
      module: "nodenext",
      target: "esnext",
      lib: ["esnext"],
      allowImportingTsExtensions: true,
      typeRoots: [join(root, "node_modules/@types")],
    };
    writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions, include: ["*.ts"] }));
    expect(await site.run(join(root, "node_modules/.bin/tsc"), "-p", project)).toMatchObject({ stdout: "", code: 0 });
  });

  test("closed connections leave no listener, descriptor or thread, and the process ends by itself", async () => {
    expect(await node("leftovers.js", leftovers)).toContain("clean");
  });

  test("the next connection sends what a killed program had not synced", async () => {
    const start = 'await using fs = await (await import("cfs")).connect({ token: process.env.CFS_TOKEN });';
    await expect(
      node("killed.js", `${start} await fs.writeFile("/last", "w".repeat(70000)); process.kill(process.pid, "SIGKILL");`),
    ).rejects.toThrow("killed.js");
    expect(await node("next.js", `${start} console.log(await fs.readFile("/last", "utf8") === "w".repeat(70000));`)).toContain("true");
  });

  test("the NFS gateway keeps files in the example of a store, through a kill", async () => {
    const stores = {
      own: { type: "module", path: "project/sqlite-store.ts", options: { file: "nfs.db" } },
      disk: { type: "disk", path: "disk" },
    };
    const shares = [
      { name: "/both", metadata: "own" },
      { name: "/content", metadata: "disk", content: "own" },
      { name: "/metadata", metadata: "own", content: "disk" },
    ];
    const gateway = await site.gateway({ stores, shares });
    using first = await RawClient.connect(gateway);
    const files = new Map<string, string>();
    for (const { name } of shares) {
      const file = await first.create(await first.mount(name), "file");
      files.set(file, name.repeat(5000));
      await first.write(file, 0, name.repeat(5000));
      await first.commit(file);
    }
    await expect(site.gateway({ stores, shares })).rejects.toThrow("sqlite-store.ts has failed: database is locked");
    await gateway.crash();
    using second = await RawClient.connect(gateway);
    for (const [file, text] of files) expect((await second.read(file)) === text).toBe(true);
    expect(await gateway.stop()).toBe(0);
    await expect(site.gateway({ stores, shares: [{ name: "/code", directory: "project" }] })).rejects.toThrow("which the gateway runs");
  });
});
