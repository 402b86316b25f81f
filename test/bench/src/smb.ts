/**
 * Large writes and cold reads through the SMB gateway, through Samba on the local disk, and on a
 * mount: `node --conditions=cfs-source smb.ts [MIB] [ROUNDS]`, as root. Writes end with an fsync.
 */
import { mkdtempDisposableSync, rmSync, statSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { as, owner, SmbSite } from "../../smb/site.ts";

const median = (values: readonly number[]): number => values.toSorted((one, other) => one - other)[values.length >> 1] ?? NaN;

async function compare(sizeMiB: number, roundCount: number): Promise<void> {
  using memory = mkdtempDisposableSync("/dev/shm/smb-bench-");
  const source = join(memory.path, "source");
  await using site = new SmbSite();
  await site.open();
  const { mountpoint } = JSON.parse((await site.smb()).output) as { mountpoint: string };
  await site.reference();
  const dd = (...words: string[]): Promise<string> => site.must("dd", "bs=1M", ...words);
  await dd("if=/dev/urandom", `of=${source}`, `count=${sizeMiB}`, "iflag=fullblock");
  const sides = [
    { name: "gateway", directory: mountpoint, host: "127.0.0.1" },
    { name: "Samba on the disk", directory: site.directory("disk/share"), host: "127.0.0.9" },
    { name: "mount", directory: site.team, host: null },
  ].map((side) => ({ ...side, write: [] as number[], read: [] as number[] }));
  const rateOf = async (work: () => Promise<unknown>): Promise<number> => {
    const beginMs = performance.now();
    await work();
    return (1000 * sizeMiB) / (performance.now() - beginMs);
  };
  for (let round = 0; round < roundCount; round++) {
    for (const { name, directory, host, write, read } of sides) {
      const file = join(directory, "large");
      const copy = (command: string, from: string, to: string): Promise<string> =>
        host === null ? dd(`if=${from}`, `of=${to}`) : site.must(...site.tool("smbclient", host), ...as(owner), "-c", command);
      write.push(await rateOf(() => copy(`put ${source} large`, source, file).then(() => site.must("sync", file))));
      if (statSync(file).size !== sizeMiB * 2 ** 20) throw new Error(`${name}: the file is incomplete`);
      await dd(`if=${file}`, "iflag=nocache", "count=0");
      read.push(await rateOf(() => copy("get large /dev/null", file, "/dev/null")));
      rmSync(file);
    }
  }
  for (const step of ["write", "read"] as const) {
    const [own = NaN, ...peers] = sides.map((side) => median(side[step]));
    const rates = sides.map((side) => `${side.name} ${median(side[step]).toFixed(0)}`).join(", ");
    process.stdout.write(`${step}, MiB/s: ${rates}; ${(own / Math.min(...peers)).toFixed(2)} of the slower one, load ${loadavg()[0]}\n`);
  }
}

await compare(Number(process.argv[2] ?? 1024), Number(process.argv[3] ?? 3));
