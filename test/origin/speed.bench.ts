/**
 * Needs root, FUSE, rclone and s3fs. Prints the figures of origins in docs/benchmarks.md. Each
 * request to the bucket waits 20 ms. ROUNDS (3) and SYSTEMS (all) shorten a run.
 */
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { MockBucket } from "@cfs/object-store/testing";
import { run, whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { OriginBed } from "./origin-bed.ts";

interface Mounted extends AsyncDisposable {
  readonly path: string;
}

interface System {
  /** A further mount of the bucket, with empty caches. */
  readonly mount: () => Promise<Mounted>;
  /** Tells it that the program has written all. */
  readonly flush?: () => Promise<unknown>;
}

type Figures = Record<string, { rate: number; longestMs: number }>;

const long = { timeout: 3_600_000, skip: whyNoMounts() !== null };
const roundCount = Number(process.env["ROUNDS"] ?? 3);
const [streamBytes, smallBytes, smallCount] = [512 << 20, 100_000, 1_000];
const medianOf = (values: number[]) => values.toSorted((one, other) => one - other)[values.length >> 1];

async function must(program: string, words: string[], env = process.env): Promise<string> {
  const { code, stdout, stderr } = await run(program, words, { timeoutMs: 900_000, env });
  expect(code, stderr).toBe(0);
  return stdout;
}

async function withBed(body: (bed: OriginBed) => Promise<void>): Promise<void> {
  using bucket = await MockBucket.start();
  Object.assign(bucket, { delayMs: 20, isWritable: true });
  for (const [name, value] of Object.entries(MockBucket.env)) vi.stubEnv(name, value);
  await withNodes({ nodes: 1, drives: 1 }, (cluster) => body(new OriginBed(cluster, bucket)));
}

let mountCount = 0;

async function cfsMount({ cluster }: OriginBed): Promise<Mounted> {
  const mount = await cluster.mount(`mnt${++mountCount}`);
  return {
    path: join(mount.path, "data"),
    [Symbol.asyncDispose]: () => cluster.mounts.splice(cluster.mounts.indexOf(mount), 1)[0].umount(),
  };
}

function peer({ cluster }: OriginBed, program: string, wordsOf: (path: string, cache: string) => string): System {
  const mount = async (): Promise<Mounted> => {
    const [path, cache] = ["mnt", "cache"].map((name) => join(cluster.base, `${name}${++mountCount}`));
    for (const made of [path, cache]) await mkdir(made);
    const env = { PATH: process.env["PATH"], HOME: cluster.base, ...MockBucket.env };
    await must(program, wordsOf(path, cache).split(" "), env);
    return { path, [Symbol.asyncDispose]: () => must("umount", ["-l", path]).then(() => rm(cache, { recursive: true, maxRetries: 5 })) };
  };
  return { mount };
}

async function systemOf(bed: OriginBed, name: string): Promise<System> {
  const { endpoint } = bed.bucket;
  const remote = `:s3,provider=Other,env_auth,list_version=2,no_check_bucket,endpoint='${endpoint}':bucket`;
  const rclone = (more: string) => (path: string, cache: string) =>
    `mount ${remote} ${path} --daemon --use-server-modtime --no-checksum --ignore-checksum --size-only --cache-dir ${cache} --s3-upload-concurrency 8${more}`;
  if (name === "rclone") return peer(bed, "rclone", rclone(""));
  if (name === "rclone-cache") return peer(bed, "rclone", rclone(" --vfs-cache-mode full --vfs-write-back 1ms --transfers 64"));
  if (name === "s3fs")
    return peer(bed, "s3fs", (path, cache) => `bucket ${path} -o url=${endpoint},use_path_request_style,listobjectsv2,tmpdir=${cache}`);
  await bed.addWritable();
  return { mount: () => cfsMount(bed), flush: () => bed.job("originFlush") };
}

/** `count` is in the unit of the rate. */
async function timed(count: number, words: (string | number)[], after?: () => Promise<unknown>): Promise<Figures[string]> {
  await must("sh", ["-c", "sync; echo 3 > /proc/sys/vm/drop_caches; python3 -c 'import concurrent.futures.thread'"]);
  const printed = await must("python3", [join(import.meta.dirname, "load.py"), ...words.map(String)]);
  const [beganMs, longestMs] = printed.split(" ").map(Number);
  await after?.();
  return { rate: (1000 * count) / (Date.now() - beganMs), longestMs };
}

async function measure(bed: OriginBed, name: string): Promise<Figures> {
  const { bucket } = bed;
  const smallKeys = (top: string) => Array.from({ length: smallCount }, (_, at) => `${top}/${Math.floor(at / 100)}/${at}`);
  for (const top of ["warm-up", "small"]) for (const key of smallKeys(top)) bucket.put(key, smallBytes);
  bucket.put("stream/0/0", streamBytes);
  const { mount, flush } = await systemOf(bed, name);
  const arrived = (keys: string[], sizeBytes: number) => async () => {
    await flush?.();
    for (const key of keys) while (bucket.objectAt(key)?.sizeBytes !== sizeBytes) await setTimeout(5);
  };
  await using first = await mount();
  await using second = await mount();
  const [megabytes, figures] = [streamBytes / 1e6, {} as Figures];
  const read = (mounted: Mounted, top: string) => timed(top.endsWith("stream") ? megabytes : smallCount, ["read", join(mounted.path, top)]);
  // Node compiles its code only when that is in use.
  for (const mounted of name === "cfs" ? [first, second] : []) await read(mounted, "warm-up");
  figures["cold stream, MB/s"] = await read(first, "stream");
  figures["cold small files, per s"] = await read(first, "small");
  figures["small files by a second mount, per s"] = await read(second, "small");
  const write = (top: string, count: number, sizeBytes: number) => ["write", join(first.path, top), count, sizeBytes];
  figures["upload of a stream, MB/s"] = await timed(megabytes, write("up", 1, streamBytes), arrived(["up/0/0"], streamBytes));
  // s3fs would need minutes for all.
  const keys = smallKeys("ups").slice(0, name === "s3fs" ? 100 : smallCount);
  figures["upload of small files, per s"] = await timed(keys.length, write("ups", keys.length, smallBytes), arrived(keys, smallBytes));
  if (name !== "cfs") return figures;
  await must("cp", ["-r", ...["stream", "small"].map((top) => join(first.path, top)), join(first.path, "..")]);
  await bed.must("admin", "snapshot", "create", "/", "--name", "packed");
  await setTimeout(10_000);
  for (const top of ["stream", "small"])
    for (const [kind, place] of Object.entries({ "warm-up": "..", cached: ".", ordinary: ".." })) {
      await using fresh = await mount();
      await read(fresh, "warm-up");
      const figure = await read(fresh, join(place, top));
      if (kind !== "warm-up") figures[`${kind} ${top}`] = figure;
    }
  return figures;
}

test("beside rclone and s3fs", long, async () => {
  const names = (process.env["SYSTEMS"] ?? "cfs rclone rclone-cache s3fs").split(" ");
  const rounds = new Map(names.map((name) => [name, [] as Figures[]]));
  for (let round = 0; round < roundCount; round++)
    for (const [name, all] of rounds) await withBed(async (bed) => void all.push(await measure(bed, name)));
  const lines = Object.keys(rounds.get(names[0])?.[0] ?? {}).map((step) => {
    const ofSystems = [...rounds.values()].map((all) => all.flatMap((figures) => figures[step] ?? [])).filter((all) => all.length > 0);
    const rates = ofSystems.map((all) => medianOf(all.map(({ rate }) => rate)));
    const cells = ofSystems.map((all, at) => `${Math.round(rates[at])} (${Math.max(...all.map(({ longestMs }) => longestMs))})`);
    return `| ${step} | ${cells.join(" | ")} | ${rates.length > 1 ? (rates[0] / Math.max(...rates.slice(1))).toFixed(2) : ""} |`;
  });
  expect(lines.join()).not.toContain("NaN");
  console.log([`| step | ${names.join(" | ")} | ratio |`, ...lines].join("\n"));
});

test("eight mounts read one file", long, () =>
  withBed(async (bed) => {
    bed.bucket.put("one/f", streamBytes);
    await bed.add();
    await using stack = new AsyncDisposableStack();
    const mounts: Mounted[] = [];
    while (mounts.length < 8) mounts.push(stack.use(await cfsMount(bed)));
    await Promise.all(mounts.map(({ path }) => must("python3", [join(import.meta.dirname, "load.py"), "read", join(path, "one")])));
    console.log(`eight mounts have fetched ${(bed.bucket.sentBytes / streamBytes).toFixed(3)} times the file`);
    expect(bed.bucket.sentBytes).toBeGreaterThanOrEqual(streamBytes);
  }),
);

test.for([100_000, 1_000_000])("a server lists %i keys", long, (count) =>
  withBed(async (bed) => {
    const padded = (number: number) => String(number).padStart(7, "0");
    bed.bucket.computed = { count, keyAt: (at) => `${padded(Math.floor(at / 1_000))}/${padded(at)}`, sizeBytes: smallBytes };
    await bed.add();
    await using mounted = await cfsMount(bed);
    const { requestCount } = bed.bucket;
    expect(await readdir(join(mounted.path, padded(0)))).toHaveLength(1_000);
    const firstCount = bed.bucket.requestCount - requestCount;
    const own = `/proc/${bed.cluster.nodes[0].pid}`;
    const cpuUs = async () =>
      (await readFile(`${own}/stat`, "utf8"))
        .split(" ")
        .slice(13, 15)
        .reduce((sum, ticks) => sum + 1e4 * Number(ticks), 0);
    await writeFile(`${own}/clear_refs`, "5");
    const beforeUs = await cpuUs();
    await bed.must("admin", "origin", "refresh", "/data", "--all");
    const peakMiB = Number(/VmHWM:\s*(\d+)/.exec(await readFile(`${own}/status`, "utf8"))?.[1]) >> 10;
    console.log(
      `${count} keys: ${firstCount} requests for the first ls, ${(((await cpuUs()) - beforeUs) / count).toFixed(0)} µs a name, ${peakMiB} MiB at most`,
    );
  }),
);
