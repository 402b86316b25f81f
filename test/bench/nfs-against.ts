/**
 * Compares the NFS gateway of this checkout with that of another one. It needs root and libnfs.
 *
 *     node --conditions=cfs-source test/bench/nfs-against.ts OTHER_CHECKOUT [SECONDS]
 *
 * Each side has a server of its own, and shares it without further options. The sides take short
 * turns in each step, for 60 s in all. A result is the median of the ratios in the same turn.
 */
import { join, resolve } from "node:path";
import { freePort } from "@cfs/testkit";
import { RawClient } from "../nfs/raw-client.ts";
import { op, openSession, resultOf } from "../nfs/raw-session.ts";
import { libnfsLoad, Site } from "../nfs/site.ts";

/** Each step returns its operations per second. */
type Steps = Record<string, () => Promise<number>>;

const [other, seconds = "60"] = process.argv.slice(2);
if (other === undefined) throw new Error("name the checkout to compare with");
await using site = new Site();
using clients = new DisposableStack();
const load = libnfsLoad();

async function rateOf(count: number, work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  for (let done = 0; done < count; done++) await work();
  return (1000 * count) / (performance.now() - beganMs);
}

async function start(checkout: string): Promise<Steps> {
  const [cfs, server, port] = [resolve(checkout, "cfs"), `127.0.0.1:${await freePort()}`, await freePort()];
  await site.service([cfs, "server", "start", "--data", site.directory(`drive${port}`), "--listen", server, "--json"], 0);
  await site.service([cfs, "gateway", "nfs", "--server", server, "--squash", "none", "--listen", String(port)], port);
  const url = `nfs://127.0.0.1/cfs?nfsport=${port}&mountport=${port}`;
  const libnfs = (step: string, count: number) => async () => Number(await site.must(load, url, step, String(count)));
  const client = clients.use(await RawClient.connect({ port }));
  const [file, session] = [await client.create(await client.mount("cfs"), "opened"), await openSession(client.rpc)];
  await client.write(file, 0, "x".repeat(4096), 2);
  const use = async (): Promise<void> => {
    const state = { fixed: (await resultOf(session, file, op.open, 0, 3, 0, 0n, "opener", 0, 4)).fixed(16) };
    await resultOf(session, file, op.lock, 2, 0, 0n, 100n, 1, 0, state, 0, 0n, "locker");
    await resultOf(session, file, op.getAttributes, 2, 0x10_011a, 0x30_a23a);
    await resultOf(session, file, op.read, state, 0n, 4096);
    await resultOf(session, file, op.close, 0, state);
  };
  return {
    "NFS 4.1, open, lock, stat, read and close": () => rateOf(200, use),
    "NFS 3, create": libnfs("create", 100),
    "NFS 3, write 1 MiB": libnfs("write", 32),
    "NFS 3, read 1 MiB": libnfs("read", 32),
    "NFS 3, read 4 KiB": libnfs("small-read", 1000),
  };
}

const medianOf = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;
const sides = await Promise.all([start(join(import.meta.dirname, "../..")), start(other)]);
const names = Object.keys(sides[0]);
for (const name of names) {
  const turns: [own: number, theirs: number][] = [];
  for (const endMs = performance.now() + (1000 * Number(seconds)) / names.length; performance.now() < endMs;) {
    const rates: [number, number] = [0, 0];
    for (const side of turns.length % 2 === 0 ? [0, 1] : [1, 0]) rates[side] = (await sides[side]?.[name]?.()) ?? NaN;
    turns.push(rates);
  }
  const warm = turns.slice(turns.length >> 2);
  const [rate, ratio] = [medianOf(warm.map(([own]) => own)), medianOf(warm.map(([own, theirs]) => own / theirs))];
  console.log(`${name}: ${Math.round(rate)} per s, ratio ${ratio.toFixed(3)} in ${warm.length} turns`);
}
