/**
 * Needs root and FUSE. Servers that advertise names come back at other addresses, as pods do. Each
 * has a network namespace, and an address that it has left answers nothing.
 */
import type { ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { constants, readFileSync, truncateSync } from "node:fs";
import { open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { whyNoMounts } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { Network } from "../troubles/network.ts";
import type { Host } from "../troubles/network.ts";
import { ended, NamedMachines } from "./src/named-machines.ts";

const whyNot = whyNoMounts();
if (whyNot !== null) console.warn(`skipped: changing addresses (${whyNot})`);
const patiently = { timeout: 90_000, interval: 1_000 };

class Server {
  readonly name: string;
  readonly host: Host;
  readonly #machines: NamedMachines;
  #child: ChildProcess | null = null;

  constructor(machines: NamedMachines, name: string, host: Host) {
    this.#machines = machines;
    this.name = name;
    this.host = host;
  }

  get log(): string {
    return readFileSync(this.#machines.logPath(this.name), "utf8");
  }

  async start(...words: string[]): Promise<void> {
    const flags = ["--data", this.#machines.directory(this.name), "--advertise", `${this.name}:9400`, "--no-index"];
    this.#child = this.#machines.spawn({ name: this.name, networkOf: this.host.pid }, ["server", ...words, ...flags]);
    await vi.waitUntil(() => this.log.includes("with 1 drive"), patiently);
  }

  async json<T>(...args: string[]): Promise<T> {
    return JSON.parse((await this.#machines.cfs({ name: this.name, networkOf: this.host.pid }, [...args, "--json"])).stdout) as T;
  }

  /** No peer hears that the connections end. */
  async vanish(): Promise<void> {
    await this.host.must(["ip", "address", "flush", "dev", "eth0"]);
    if (this.#child !== null) await ended(this.#child, "SIGKILL");
    await this.host.must(["ss", "--kill", "--tcp"]);
    truncateSync(this.#machines.logPath(this.name));
  }

  async comeBack(address: string): Promise<void> {
    await this.host.must(["ip", "address", "add", `${address}/24`, "dev", "eth0"]);
    await this.start("start");
  }

  get memberCount(): number {
    return new Set(this.log.match(/member joined.*?"member":"\w+"/g)).size;
  }
}

/** Writes and syncs files until it is stopped. Large ones go straight to the drives. */
class Writer {
  readonly files = new Map<string, Buffer>();
  readonly #done: Promise<void>;
  #failure: Error | null = null;
  #isStopped = false;

  constructor(directory: string) {
    this.#done = this.#run(directory).catch((reason: unknown) => void (this.#failure = reason as Error));
  }

  async #run(directory: string): Promise<void> {
    while (!this.#isStopped) {
      const [path, bytes] = [join(directory, `f${this.files.size}`), randomBytes(this.files.size % 8 === 0 ? 4 << 20 : 5_000)];
      await writeFile(path, bytes, { flush: true });
      this.files.set(path, bytes);
      await setTimeout(250);
    }
  }

  async goesOn(): Promise<void> {
    const count = this.files.size + 9;
    await vi.waitUntil(() => this.#failure !== null || this.files.size >= count, patiently);
    if (this.#failure !== null) throw this.#failure;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
    if (this.#failure !== null) throw this.#failure;
  }
}

async function readUncached(path: string): Promise<Buffer> {
  await using file = await open(path, constants.O_RDONLY | constants.O_DIRECT);
  return await readFile(file);
}

test.skipIf(whyNot !== null)("a writer sees no error while one server, and then all, move", { timeout: 600_000 }, async () => {
  const machines = await NamedMachines.start();
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail") console.error(machines.report());
    await machines[Symbol.asyncDispose]();
  });
  const network = await Network.start(machines.env);
  const servers: Server[] = [];
  for (const name of ["cfs-0.test", "cfs-1.test", "cfs-2.test"]) servers.push(new Server(machines, name, await network.addHost()));
  for (const { name, host } of servers) machines.setName(name, host.address);
  const [first, second, third] = servers as [Server, Server, Server];
  const token = async (...kind: string[]): Promise<string> =>
    (await first.json<{ token: string }>("admin", "token", "create", ...kind)).token;
  const isWhole = async (): Promise<void> => {
    await expect.poll(() => servers.map((one) => one.memberCount), patiently).toEqual([2, 2, 2]);
    const spare = async (): Promise<unknown> =>
      (await first.json<{ verdict?: { mayFail?: { servers: number } } }>("admin", "status")).verdict?.mayFail?.servers;
    await expect.poll(spare, { ...patiently, interval: 3_000 }).toBe(1);
  };
  await first.start("init", "--shards", "2");
  for (const server of [second, third]) await server.start("join", "--token", await token("--node"));
  await isWhole();
  const [client, path] = [{ name: "mount", networkOf: (await network.addHost()).pid }, machines.directory("mnt")];
  const flags = ["--token", await token("--client", "--grant", "root"), "--log", machines.logPath("mount")];
  expect(await machines.cfs(client, ["mount", ...flags, path])).toMatchObject({ code: 0 });
  const writer = new Writer(machines.inside(path));
  await writer.goesOn();

  await first.vanish();
  machines.setName(first.name, "10.213.78.11");
  await first.comeBack("10.213.78.11");
  await isWhole();
  await writer.goesOn();

  // Two take each other's address, and all names are stale until the servers run.
  await Promise.all(servers.map((server) => server.vanish()));
  const moves = new Map([
    [first, "10.213.78.21"],
    [second, third.host.address],
    [third, second.host.address],
  ]);
  await Promise.all([...moves].map(([server, address]) => server.comeBack(address)));
  for (const [{ name }, address] of moves) machines.setName(name, address);
  await isWhole();
  await writer.goesOn();
  await writer.stop();

  const again = machines.directory("again");
  expect(await machines.cfs(client, ["mount", "--server", `${third.name}:9400`, again])).toMatchObject({ code: 0 });
  for (const [file, bytes] of writer.files) {
    expect((await readUncached(file)).equals(bytes), file).toBe(true);
    expect((await readFile(file.replace(path, again))).equals(bytes), file).toBe(true);
  }
});
