/**
 * `npm run quickstart -- demo sites`: two clusters share a directory through a conduit. The link is
 * cut, both change one file, and an administrator resolves the conflict.
 *
 * Invariants: it reads from the mounts what it reports. It takes away all that it has started, and
 * leaves the usual server of the quickstart alone.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { DemoParts } from "./demo.ts";
import { mountAt } from "./mounts.ts";
import { Problem } from "./problem.ts";
import { askCfs, dashboardLines, isListening, runCfs, spawnServer, stopServer, waitUntilReady } from "./server.ts";

type Parts = Omit<DemoParts, "mountPoint">;

const patienceMs = 120_000;

async function until({ signal, folder }: Parts, what: string, isSo: () => Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + patienceMs; !(await isSo()); await delay(200, undefined, { signal }))
    if (performance.now() > endMs) throw new Problem(`this did not happen within 2 minutes: ${what}`, `The logs are in ${folder}`);
}

class Site {
  readonly name: string;
  readonly mountPoint: string;
  readonly flags: readonly string[];
  readonly #parts: Parts;
  readonly #port: number;

  constructor(parts: Parts, name: string, port: number) {
    this.#parts = parts;
    this.#port = port;
    this.name = name;
    this.mountPoint = join(parts.folder, name);
    this.flags = ["--server", `127.0.0.1:${port}`];
  }

  async start(stack: AsyncDisposableStack): Promise<void> {
    const { root, signal } = this.#parts;
    const parts = { root, folder: `${this.mountPoint}-server`, port: this.#port, driveCount: 3, seedPort: null };
    const server = stack.adopt(await spawnServer(parts), async (one) => void (await stopServer(one)));
    await waitUntilReady(server, parts, signal);
    await mkdir(this.mountPoint);
    stack.defer(async () => void (await askCfs(root, ["umount", "--lazy", this.mountPoint])));
    await this.ask("mount", this.mountPoint);
    await mkdir(join(this.mountPoint, "projects"));
  }

  async ask<Result>(...words: string[]): Promise<Result> {
    const result = await askCfs<Result>(this.#parts.root, [...words, ...this.flags]);
    if (result === null) throw this.#failure(words.slice(0, 3).join(" "));
    return result;
  }

  /** Runs `cfs admin site …` in front of the user. */
  async show(line: string, token = ""): Promise<void> {
    console.log(`\n${this.name}$ cfs admin site ${line}`);
    const code = await runCfs(this.#parts.root, ["admin", "site", ...line.replace("TOKEN", token).split(" "), ...this.flags]);
    if (code !== 0 && !(code === 3 && line === "status")) throw this.#failure(`admin site ${line}`);
  }

  #failure(command: string): Problem {
    return new Problem(`cfs ${command} has failed in ${this.name}`, `The logs are in ${this.#parts.folder}`);
  }

  async write(text: string): Promise<void> {
    await writeFile(join(this.mountPoint, "projects/plan.txt"), `${text}\n`, { flush: true });
    console.log(`   ${this.name} writes into plan.txt: ${text}`);
  }

  async untilReads(text: string): Promise<void> {
    const read = (): Promise<string> => readFile(join(this.mountPoint, "projects/plan.txt"), "utf8").catch(() => "");
    await until(this.#parts, `${this.name} reads "${text}"`, async () => (await read()) === `${text}\n`);
    console.log(`   ${this.name} reads from plan.txt:  ${text}`);
  }

  async firstConflict(): Promise<string | undefined> {
    return (await this.ask<{ conflicts: { id: string }[] }>("admin", "site", "conflicts")).conflicts[0]?.id;
  }
}

async function startConduit(parts: Parts, port: number, stack: AsyncDisposableStack): Promise<ChildProcess> {
  const child = spawn(join(parts.root, "cfs"), ["conduit", "--listen", `127.0.0.1:${port}`], { stdio: "ignore" });
  stack.defer(() => void child.kill("SIGKILL"));
  await until(parts, "the conduit listens", () => isListening(port));
  return child;
}

async function play(parts: Parts, oslo: Site, lima: Site, conduitPort: number): Promise<void> {
  await using stack = new AsyncDisposableStack();
  console.log("1. Two clusters start, oslo and lima, and a conduit between them.");
  for (const site of [oslo, lima]) await site.start(stack);
  const conduit = await startConduit(parts, conduitPort, stack);

  console.log("\n2. oslo has the manual of cfs in /projects, and shares that directory with lima.");
  await cp(join(parts.root, "docs"), join(oslo.mountPoint, "projects/docs"), { recursive: true });
  const invitation = `admin site token /projects --conduit 127.0.0.1:${conduitPort}`;
  console.log(`\noslo$ cfs ${invitation}`);
  await lima.show("add /projects --token TOKEN", (await oslo.ask<{ token: string }>(...invitation.split(" "))).token);

  console.log("\n3. Both sites take writes.");
  await oslo.write("When do we meet?");
  await lima.untilReads("When do we meet?");
  await lima.write("Next week.");
  await oslo.untilReads("Next week.");

  console.log("\n4. The link is cut: the conduit dies by kill -9. Both sites go on, and change the same file.");
  conduit.kill("SIGKILL");
  await once(conduit, "exit");
  await oslo.write("On Monday.");
  await lima.write("On Friday.");
  await oslo.show("status");

  console.log("\n5. The link is back. The later write wins on both sites, and the other version is kept.");
  await startConduit(parts, conduitPort, stack);
  for (const site of [oslo, lima]) await site.untilReads("On Friday.");
  await until(parts, "oslo lists the conflict", async () => (await oslo.firstConflict()) !== undefined);
  await oslo.show("conflicts");

  console.log("\n6. The administrator of oslo decides for Monday.");
  await oslo.show(`conflicts resolve ${await oslo.firstConflict()} --keep mine`);
  for (const site of [oslo, lima]) await site.untilReads("On Monday.");
  await oslo.show("verify");
  console.log("\nThe sites are equal again, and no version was lost. The manual: docs/operating/sites.md");
  if (!process.stdin.isTTY) return;
  for (const { name, mountPoint, flags } of [oslo, lima])
    console.log(`  ${name} is mounted at ${relative(parts.root, mountPoint)}; try: ./cfs admin site status ${flags.join(" ")}`);
  console.log(`${await dashboardLines(parts.root, oslo.flags)}\nPress Enter to stop both sites and delete their data.`);
  await once(process.stdin.resume(), "data", { signal: parts.signal }).finally(() => process.stdin.pause());
}

export async function runSitesDemo(outer: Parts, port: number): Promise<void> {
  for (const one of [port, port + 1, port + 2])
    if (await isListening(one))
      throw new Problem(`port ${one} is in use`, `Use others: npm run quickstart -- demo sites --port ${port + 100}`);
  await mkdir(outer.folder, { recursive: true });
  const parts = { ...outer, folder: await mkdtemp(join(outer.folder, "sites-")) };
  const sites = [new Site(parts, "oslo", port), new Site(parts, "lima", port + 1)] as const;
  await play(parts, ...sites, port + 2);
  if (sites.every(({ mountPoint }) => mountAt(mountPoint) === null)) await rm(parts.folder, { recursive: true });
}
