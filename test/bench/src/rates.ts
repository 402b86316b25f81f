/**
 * Measures a machine with rate limits, and a small one beside it, on a new server:
 * `node --conditions=cfs-source rates.ts [SECONDS [MIB_PER_SECOND]]`, as root.
 */
import { randomBytes } from "node:crypto";
import { mkdir, open, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { freePort, NodeCluster, programArguments, run, TestNode } from "@cfs/testkit";

const stepMs = 1000 * Number(process.argv[2] ?? 4);
const limitMib = Number(process.argv[3] ?? 20);
const limitOps = 500;
/** Until then, buffers and the bucket take more than the limit. */
const warmUpMs = 1_500;
const block = randomBytes(1 << 20);

/** Calls `step` without a pause, and gives its calls per second during `beside`. */
async function flood(
  step: (index: number) => Promise<unknown>,
  beside: () => Promise<unknown> = () => setTimeout(stepMs),
): Promise<number> {
  const state = { count: 0, isOver: false };
  const repeat = async (): Promise<void> => {
    for (; !state.isOver; state.count++) await step(state.count);
  };
  const measure = async (): Promise<number> => {
    await setTimeout(warmUpMs);
    const [before, beginMs] = [state.count, performance.now()];
    await beside().finally(() => (state.isOver = true));
    return (1000 * (state.count - before)) / (performance.now() - beginMs);
  };
  return (await Promise.all([measure(), repeat()]))[0];
}

/** The 99th percentile and the longest time of a write of 4 KiB with its sync. */
async function slowestMs(path: string): Promise<readonly [number, number]> {
  await using file = await open(path, "w");
  const timesMs: number[] = [];
  for (const endMs = performance.now() + stepMs; performance.now() < endMs; await setTimeout(2)) {
    const beginMs = performance.now();
    await file.write(block, 0, 4096, 0);
    await file.datasync();
    timesMs.push(performance.now() - beginMs);
  }
  timesMs.sort((one, other) => one - other);
  return [timesMs[Math.floor(timesMs.length * 0.99)] ?? 0, timesMs.at(-1) ?? 0];
}

function print(what: string, value: number, base: number): void {
  process.stdout.write(`${what}: ${value.toFixed(1)} against ${base.toFixed(1)}, ratio ${(value / base).toFixed(2)}\n`);
}

async function compare(): Promise<void> {
  await using cluster = await NodeCluster.start({ nodes: 0 });
  const node = new TestNode(cluster.base, 1, await freePort(), 6);
  const cfs = async (line: string, home = cluster.base): Promise<string> => {
    const env = { ...cluster.environment, HOME: home };
    const { code, stdout, stderr } = await run(process.execPath, programArguments(line.split(" ")), { env, timeoutMs: 60_000 });
    if (code !== 0) throw new Error(`cfs ${line} failed: ${stderr}`);
    return stdout;
  };
  const admin = (line: string): Promise<string> => cfs(`admin ${line} --server ${node.address}`);
  const machine = async (name: string): Promise<string> => {
    const [home, path] = [join(cluster.base, name), join(cluster.base, name, "mnt")];
    await mkdir(path, { recursive: true });
    const { token } = JSON.parse(await admin("token create --client --grant root --json")) as { token: string };
    await cfs(`mount --token ${token} ${path}`, home);
    await mkdir(join(path, name));
    return path;
  };
  await node.start(["init"], { ...cluster.environment, HOME: cluster.base });
  const [large, small] = [await machine("large"), await machine("small")];
  const readMib = Math.ceil((1.5 * limitMib * (stepMs + warmUpMs)) / 1000);
  await writeFile(
    join(small, "small/source"),
    Array.from({ length: readMib }, () => block),
    { flush: true },
  );
  await admin(`rate set ${large} --rate ${limitMib}M`);

  const probe = (): Promise<readonly [number, number]> => slowestMs(join(small, "small/probe"));
  await probe();
  const aloneMs = await probe();
  let besideMs: readonly [number, number] = [0, 0];
  await using target = await open(join(large, "large/target"), "w");
  const written = await flood(
    () => target.write(block),
    async () => (besideMs = await probe()),
  );
  await target.sync();
  print("MiB/s written", written, limitMib);
  print("99th percentile in ms, beside and alone", besideMs[0], aloneMs[0]);
  print("longest call in ms, beside and alone", besideMs[1], aloneMs[1]);

  await using source = await open(join(large, "small/source"));
  const buffer = Buffer.alloc(block.length);
  print("MiB/s read", await flood((index) => source.read(buffer, 0, buffer.length, index * buffer.length)), limitMib);

  await admin(`rate set ${large} --ops ${limitOps}`);
  print("changes a second", await flood((index) => target.chmod(0o600 + (index % 2))), limitOps);
}

await compare();
