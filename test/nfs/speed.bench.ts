/**
 * Measures NFSv3 with libnfs clients. It needs root, and "ganesha" needs nfs-ganesha-vfs.
 *
 *     node --conditions=cfs-source test/nfs/speed.bench.ts ganesha directory relaxed disk memory
 *     cluster fuse
 *
 * "relaxed" is a directory with the durability level memory. "fuse" does the same steps in a mount.
 * "threaded" is a directory beside another share, so its disk has a thread.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildC } from "@cfs/testkit/posix";
import { freePort } from "@cfs/testkit";
import { libnfsLoad, Site } from "./site.ts";
import type { Service } from "./site.ts";

const steps = [
  ["write", 512, 1],
  ["read", 512, 1],
  ["small-read", 10_000, 1],
  ["commit", 1000, 1],
  ["commit", 300, 8],
  ["create", 600, 1],
  ["create", 150, 8],
] as const;
const targets = process.argv.slice(2);
await using site = new Site();

async function startGanesha(): Promise<Service> {
  const [file, log] = [join(site.base, "ganesha.conf"), join(site.base, "ganesha.log")];
  writeFileSync(
    file,
    `NFS_CORE_PARAM { Protocols = 3; Enable_NLM = false; Enable_RQUOTA = false; mount_path_pseudo = true; }
     NFSv4 { Graceless = true; RecoveryRoot = /run; }
     EXPORT { Export_Id = 1; Path = ${site.directory("ganesha")}; Pseudo = /ganesha; Protocols = 3;
              Access_Type = RW; Squash = none; FSAL { Name = VFS; } }`,
  );
  const announce = `until grep -s "SERVER INITIALIZED" ${log}; do sleep 0.1; done`;
  return site.service(
    [
      "unshare",
      "--mount",
      "sh",
      "-c",
      `mount -t tmpfs run /run; rpcbind; (${announce}) & exec ganesha.nfsd -F -f ${file} -L ${log} -p /run/pid`,
    ],
    2049,
  );
}

async function start(name: string): Promise<{ readonly place: string; readonly pid: number }> {
  if (name === "ganesha") return { place: "nfs://127.0.0.1/ganesha", pid: (await startGanesha()).pid };
  if (name === "fuse") {
    const place = site.directory("fuse");
    return { place, ...(JSON.parse(await site.must(cfs, "mount", place, "--cache-mode", "none", "--json")) as { pid: number }) };
  }
  const source = ["directory", "relaxed", "threaded"].includes(name)
    ? { directory: site.directory(name), durability: name === "relaxed" ? "memory" : "local" }
    : { metadata: name };
  const stores = { memory: { type: "memory" }, disk: { type: "disk", path: "store" }, cluster: { type: "cluster" } };
  const [file, port] = [join(site.base, "speed.yaml"), await freePort()];
  writeFileSync(
    file,
    JSON.stringify({
      listen: port,
      stores,
      shares: [{ name, squash: "none", ...source }, ...(name === "threaded" ? [{ name: "other", metadata: "memory" }] : [])],
    }),
  );
  const { pid } = await site.service([cfs, "gateway", "nfs", "--config", file], port);
  return { place: `nfs://127.0.0.1/${name}?nfsport=${port}&mountport=${port}`, pid };
}

function cpuMicros(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ");
  return 10_000 * (Number(fields[13]) + Number(fields[14]));
}

const cfs = join(import.meta.dirname, "../../cfs");
await site.isolate();
if (targets.includes("cluster") || targets.includes("fuse"))
  await site.service(
    [cfs, "server", "start", "--json", ...[1, 2, 3, 4, 5, 6].flatMap((drive) => ["--data", site.directory(`drive${drive}`)])],
    9400,
  );
for (const target of targets) {
  const { place, pid } = await start(target);
  const program =
    target === "fuse"
      ? buildC({ name: "posix-load", sources: [join(import.meta.dirname, "src/load.c")], flags: ["-DWITHOUT_NFS", "-lnfs"] })
      : libnfsLoad();
  for (const [step, count, clients] of steps) {
    // The first run warms the compiler up.
    await site.must(program, place, step, String(step === "write" ? 32 : count >> 1), String(clients));
    const before = cpuMicros(pid);
    const rate = Number(await site.must(program, place, step, String(count), String(clients)));
    const shown = step === "write" || step === "read" ? `${Math.round(rate * 1.048_576)} MB/s` : `${rate} per s`;
    console.log(`${target} ${step} x${clients}: ${shown}, ${Math.round((cpuMicros(pid) - before) / count / clients)} µs of CPU each`);
  }
}
