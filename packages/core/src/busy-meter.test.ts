import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { BusyMeter } from "./busy-meter.ts";

test("threads, cores, links and drives are busy for the times that the kernel counts", async () => {
  const root = mkdtempSync(join(tmpdir(), "busy-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const device = execFileSync("stat", ["--format=%Hd:%Ld", root], { encoding: "utf8" }).trim();
  for (const [path, text] of Object.entries({
    "proc/7/task/7/schedstat": "5000000 1 2\n",
    "proc/7/task/9/schedstat": "3000000 1 2\n",
    "proc/7/task/9/comm": "cfs-data-1\n",
    "proc/7/task/10/comm": "has ended\n",
    "proc/stat": "cpu  10 1 5 900 80 1 2 1 7 7\ncpu0 1\ncpu1 1\nintr 5\n",
    "sys/class/net/eth0/speed": "1000\n",
    "sys/class/net/eth0/statistics/tx_bytes": "125000000\n",
    "sys/class/net/eth0/statistics/rx_bytes": "250000\n",
    "sys/class/net/eth1/speed": "-1\n",
    "sys/class/net/veth1/speed": "10000\n",
    [`sys/dev/block/${device}/stat`]: "   1 2 3 4 5 6 7 8 9 77 11\n",
  })) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const meter = new BusyMeter(root);
  await meter.follow([join(root, "sys"), root, join(root, "missing")]);
  expect((await meter.read(7)).map(({ name, busyMs }) => [name, busyMs])).toEqual([
    ["event loop", 5],
    ["thread cfs-data-1", 3],
    ["2 cores", 100],
    ["outgoing link eth0 (1000 Mbit/s)", 1000],
    ["incoming link eth0 (1000 Mbit/s)", 2],
    [`drive ${root}`, 77],
  ]);
  await meter.follow([]);
  expect((await meter.read(8)).map(({ kind }) => kind)).toEqual(["cores", "link", "link"]);
});

test("a kernel that hides everything gives no part", async () => {
  expect(await new BusyMeter("/nonexistent").read(1)).toEqual([]);
});
