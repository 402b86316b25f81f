/**
 * Measures NBD servers with fio, one after the other for each step. It overwrites their first GiB.
 * The first write runs once. The other figures are medians of three turns. The longest call is that
 * of all turns. fio does not time the flush at the end of the first write.
 *
 *     node test/volumes/speed.bench.ts URI [URI…]
 *
 * The URI `rbd:POOL/IMAGE` names an image of Ceph, which fio then reaches without NBD. The script
 * `src/ceph.sh` makes one.
 */
import { execFileSync } from "node:child_process";

const timed = "--time_based --runtime=2";
const steps = [
  ["write 1 MiB, depth 8, then flush (MB/s)", "--rw=write --bs=1M --iodepth=8 --end_fsync=1 --refill_buffers"],
  ["read 1 MiB, depth 8 (MB/s)", "--rw=read --bs=1M --iodepth=8"],
  ["read 4 KiB at random, depth 1 (per s)", `--rw=randread --bs=4k --iodepth=1 ${timed}`],
  ["read 4 KiB at random, depth 32 (per s)", `--rw=randread --bs=4k --iodepth=32 ${timed}`],
  ["write 4 KiB + flush, depth 1 (per s)", `--rw=randwrite --bs=4k --iodepth=1 --fsync=1 ${timed}`],
  ["read and write 4 KiB at random, depth 32 (per s)", `--rw=randrw --bs=4k --iodepth=32 ${timed}`],
] as const;

interface Direction {
  readonly total_ios: number;
  readonly clat_ns: { readonly max: number };
}

interface Job {
  readonly read: Direction;
  readonly write: Direction;
  readonly sync: { readonly lat_ns: { readonly max: number } };
  readonly job_runtime: number;
}

function engineFlags(uri: string): string[] {
  const [, pool, image] = /^rbd:(.+)\/(.+)$/.exec(uri) ?? [];
  return pool === undefined ? ["--ioengine=nbd", `--uri=${uri}`] : ["--ioengine=rbd", `--pool=${pool}`, `--rbdname=${image}`];
}

function measure(uri: string, title: string, flags: string): { readonly rate: number; readonly longestMs: number } {
  const text = String(
    execFileSync("fio", ["--name=step", ...engineFlags(uri), "--size=1G", "--randrepeat=0", "--output-format=json", ...flags.split(" ")]),
  );
  const [{ read, write, sync, job_runtime: runtimeMs }] = (JSON.parse(text.slice(text.indexOf("{"))) as { jobs: [Job] }).jobs;
  const rate = Math.round(((read.total_ios + write.total_ios) / runtimeMs) * (title.endsWith("(MB/s)") ? 2 ** 20 / 1000 : 1000));
  return { rate, longestMs: Math.max(read.clat_ns.max, write.clat_ns.max, sync.lat_ns.max) / 1e6 };
}

const uris = process.argv.slice(2);
for (const [index, [title, flags]] of steps.entries()) {
  const turns = Array.from({ length: index === 0 ? 1 : 3 }, () => uris.map((uri) => measure(uri, title, flags)));
  const cells = uris.map((_, column) => {
    const figures = turns.map((turn) => turn[column]?.rate ?? 0);
    const longestMs = Math.max(...turns.map((turn) => turn[column]?.longestMs ?? 0));
    return `${figures.toSorted((a, b) => a - b)[turns.length >> 1]} (${figures.join(" ")}), longest call ${longestMs.toFixed(1)} ms`;
  });
  console.log(`| ${[title, ...cells].join(" | ")} |`);
}
