/**
 * `npm run quickstart -- demo`: a server dies while a program writes, the others rebuild its data,
 * and everybody can see that nothing is lost.
 *
 * Invariant: what the demo says is what it has measured. It compares files through a new mount, so
 * no cache can hide a loss.
 */
import { createHash, randomBytes } from "node:crypto";
import { glob, mkdir, mkdtemp, readFile, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { addressesOf, isComplete, type Status, untilStatus } from "./health.ts";
import { Problem } from "./problem.ts";
import { askCfs, dashboardLines, partsOf, rebuildAfterSeconds, runCfs, spawnServer } from "./server.ts";
import { isRunning, type State, StateFile } from "./state.ts";

export interface DemoParts {
  readonly root: string;
  readonly folder: string;
  readonly mountPoint: string;
  readonly signal: AbortSignal;
}

const filesPerStep = 100;
const largeFileBytes = 128 << 20;

function sumOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

function mayFail({ details: { protection } }: Status): string {
  return ["no server", "any one server"][protection.nodes] ?? `any ${protection.nodes} servers`;
}

class Demo {
  readonly #parts: DemoParts;
  readonly #state: State;
  /** The checksums of all files, by their path in the mount. */
  readonly #sums = new Map<string, string>();
  readonly work: string;

  constructor(parts: DemoParts, state: State, work: string) {
    this.#parts = parts;
    this.#state = state;
    this.work = work;
  }

  async #write(name: string, bytes: Uint8Array, flush: boolean): Promise<void> {
    const path = join(this.work, name);
    this.#parts.signal.throwIfAborted();
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, bytes, { flush });
    this.#sums.set(path.slice(this.#parts.mountPoint.length), sumOf(bytes));
  }

  async copySources(): Promise<void> {
    const { root } = this.#parts;
    for await (const name of glob("packages/*/src/**/*.ts", { cwd: root }))
      await this.#write(name, await readFile(join(root, name)), false);
    await this.#write("large", randomBytes(largeFileBytes), true);
  }

  /** Writes and syncs one file after the other, and calls `kill` in the middle of one. */
  async writeThrough(kill: () => void): Promise<void> {
    let longestMs = 0;
    for (let count = 0; count < 2 * filesPerStep; count++) {
      const beganMs = performance.now();
      const writing = this.#write(`written/${count}`, randomBytes(20_000), true);
      if (count === filesPerStep) await Promise.all([writing, delay(1).then(kill)]);
      await writing;
      longestMs = Math.max(longestMs, performance.now() - beganMs);
    }
    console.log(`   The program wrote ${filesPerStep} files before and ${filesPerStep} after that, and saw no error.`);
    console.log(`   Its longest wait was ${(longestMs / 1000).toFixed(1)} s. The other servers have taken over.`);
  }

  async compare(): Promise<void> {
    const { root, folder } = this.#parts;
    const cold = join(folder, "second-mount");
    await mkdir(cold, { recursive: true });
    const cure = `The logs are in ${folder}`;
    if ((await askCfs(root, ["mount", "--server", addressesOf(this.#state), cold])) === null)
      throw new Problem("a second mount failed", cure);
    try {
      for (const [name, sum] of this.#sums)
        if (sumOf(await readFile(join(cold, name))) !== sum) throw new Problem(`${name} has other bytes`, cure);
    } finally {
      await askCfs(root, ["umount", "--lazy", cold]);
    }
    console.log(`   A new mount has read all ${this.#sums.size} files. Every byte is right.`);
  }

  /** Prints the progress of data that moves, until none does and `isIt` holds. */
  until(isIt: (status: Status) => boolean): Promise<Status> {
    let shownMs = 0;
    return untilStatus(this.#parts.root, this.#state, this.#parts.signal, (status) => {
      const { health, healing, protection } = status.details;
      const line = health.notes.find((note) => note.startsWith("data is being"));
      if (line !== undefined && performance.now() > shownMs + 1_000) {
        console.log(`     ${line}`);
        shownMs = performance.now();
      }
      return healing === null && protection.isCurrent && isIt(status);
    });
  }
}

export async function runDemo(parts: DemoParts, state: State): Promise<void> {
  const { root, folder, mountPoint, signal } = parts;
  const { length: count } = state.servers;
  if (count < 3) throw new Problem("a server can only be lost where there are three", "Use: npm run quickstart -- demo --nodes 3");
  const demo = new Demo(parts, state, await mkdtemp(join(mountPoint, "demo-")));
  const isSafe = (status: Status): boolean => isComplete(status) && status.details.protection.nodes > 0;
  process.stdout.write(await dashboardLines(root, ["--server", addressesOf(state)]));
  console.log(`\n1. ${count} servers are one file system. The demo copies the sources of cfs and a large file into it.`);
  await demo.copySources();
  const before = await demo.until(isSafe);
  console.log(`   Now ${mayFail(before)} may fail.`);

  const serving = before.details.nodes.find(({ role }) => role === "ROLE_COORDINATES");
  const index = Number(serving?.address.split(":").at(-1)) - state.port;
  const victim = state.servers[index] ?? null;
  if (serving === undefined || !isRunning(victim)) throw new Problem("no server serves at the moment", "Run the demo again.");
  console.log(`\n2. A program writes files and syncs each. Server ${serving.number}, the coordinator, dies by kill -9.`);
  await demo.writeThrough(() => void process.kill(victim.pid, "SIGKILL"));
  console.log("\n3. Reading goes on too. cfs admin status says:");
  for (const warning of (await untilStatus(root, state, signal, () => true)).warnings) console.log(`     ! ${warning}`);
  await demo.compare();

  console.log(`\n4. After ${rebuildAfterSeconds} seconds the others rebuild what the dead server had. A real cluster waits 10 minutes.`);
  const rebuilt = await demo.until(({ details }) => details.protection.degradedBytes === 0);
  console.log(`   All data has its fragments again. Of the ${count - 1} that are left, ${mayFail(rebuilt)} may fail.`);

  console.log(`\n5. Server ${serving.number} starts again and is used as before.`);
  const server = await spawnServer(partsOf(root, folder, state.port, index, count));
  new StateFile(root).write({ ...state, servers: state.servers.with(index, server) });
  await demo.until((status) => isSafe(status) && !status.warnings.some((warning) => warning.includes(" is down")));
  await demo.compare();
  console.log();
  await runCfs(root, ["admin", "node", "list", "--server", addressesOf(state)]);
  console.log(`\nA server died, no program saw an error, and nothing was lost. The files are in ${demo.work}.`);
  console.log("To stop: npm run quickstart -- stop");
}
