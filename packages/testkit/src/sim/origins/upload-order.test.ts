/**
 * What programs do in an origin while its store refuses some uploads, and what the bucket shows.
 */
import { originHandlers, OriginHost } from "@cfs/origin";
import type { CallContext } from "@cfs/rpc";
import { expect, test } from "vitest";
import { simulationOf } from "../family.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import { clusterId } from "../mount/server-node.ts";
import type { ServerNodeParts } from "../mount/server-node.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { OriginStore } from "./origin-store.ts";

const [readOnly, readWrite, truncate] = [0, 0o2, 0o1000];
const plain = { killSetId: false, fromPageCache: false, appends: false } as const;

/** The store denies the keys that end with "refused". */
async function start(keys: readonly string[], serverCount = 1) {
  const sim = simulationOf(1, {});
  const store = new OriginStore(sim);
  const hosts = new WeakMap<object, OriginHost>();
  const openTier: ServerNodeParts["openTier"] = (engine, parts, process) => {
    const host = new OriginHost({ ...parts, engine, clusterId, tier: () => null, openBucket: (access) => store.connect(process, access) });
    hosts.set(engine.workers, host);
    return { start: async () => undefined, close: () => host.close() };
  };
  const shape = { serverCount, placement: { shardCount: 3, isScattered: true }, wrongSegmentRate: 0, sessionKeepMs: undefined };
  const cluster = new SimCluster({
    sim,
    plan: { ...drawMountPlan(sim.random.fork("plan")), ...shape },
    rules: standardMountRules,
    openTier,
  });
  await cluster.start();
  const { vfs, session } = await cluster.finish("the mount waits", cluster.mount());
  const shell = new PathShell(vfs);
  const run = <Result>(work: () => Promise<Result>) => (session.checkLeases(), cluster.finish("a call waits", work()));
  const calls = () => originHandlers(hosts.get(cluster.servers.engine.workers), async function* () {});
  const context = { signal: new AbortController().signal } as CallContext;
  for (const key of keys) store.set(key, Buffer.from(key.endsWith("_SUCCESS") ? "" : "old"));
  await run(async () => calls().originAdd({ path: "/o", url: "s3://bucket", hasWriteBack: true }, context));
  store.isDenied = (key) => key.endsWith("refused");
  const call = async (text: string) => {
    const [from, to] = text.split(">");
    const path = `o/${text.slice(1)}`;
    if (to !== undefined) return shell.rename(`o/${from}`, `o/${to}`);
    if (text[0] === "-") return shell.remove(path);
    if (text[0] === "/") return shell.mkdir(path);
    return text[0] === "0" ? vfs.release(await shell.open(path)) : shell.write(path, text);
  };
  return {
    cluster,
    store,
    /**
     * `+path` writes, `0path` makes an empty file, `/path` a directory, `-path` removes, `a>b`
     * renames.
     */
    play: async (script: string) => {
      for (const text of script.split(" ")) await run(() => call(text));
    },
    open: (path: string, flags: number) => run(() => shell.open(`o/${path}`, flags)),
    write: (handle: number, text: string) =>
      run(async () => (await vfs.write(handle, 0, Buffer.from(text), plain), vfs.sync(handle, false))),
    close: (handle: number) => run(async () => vfs.release(handle)),
    flush: () => run(() => Array.fromAsync(calls().originFlush({ path: "/o" }, context)).then(() => "done", String)),
    keysAfter: async (seconds: number) => (await sim.run(sim.nowUs + seconds * 1e6), [...store.objects.keys()].sort().join(" ")),
    textOf: (key: string) => store.objects.get(key)?.bytes.toString(),
  };
}

test.for([
  ["a deletion", "d/1", "+d/refused -d/1 +d/plain", "d/1 d/plain", "d/plain d/refused"],
  ["a row of checkpoints", "d/1", "+d/2 -d/1 +d/3 -d/2 +d/refused -d/3", "d/1", "d/refused"],
  ["a removed directory", "1/w", "/2.tmp +2.tmp/refused 2.tmp>2 -1/w -1", "1/w", "2/refused"],
  ["a marker and a manifest", "", "/j /j/d +j/d/refused 0j/_SUCCESS +j/m.tmp j/m.tmp>j/m", "", "j/_SUCCESS j/d/refused j/m"],
  ["a manifest after a renamed file", "", "+a.tmp +m.tmp a.tmp>refused m.tmp>m", "", "m refused"],
  ["a renamed object", "d/a", "+d/refused d/a>d/b", "d/a", "d/b d/refused"],
  [
    "the rest of a renamed directory",
    "t/_SUCCESS t/a",
    "+t/refused +t/m.tmp t/m.tmp>t/m t>j",
    "t/_SUCCESS t/a",
    "j/_SUCCESS j/a j/m j/refused",
  ],
  ["a file at the key of a waiting rename", "a", "+refused a>b +a b>c", "a", "a c refused"],
  ["no earlier deletion", "d/1", "-d/1 +d/refused", "", "d/refused"],
  [
    "nothing in another directory",
    "a/1 b/1 b/2",
    "+a/refused -b/1 b/2>b/3 0b/_SUCCESS",
    "a/1 b/3 b/_SUCCESS",
    "a/1 a/refused b/3 b/_SUCCESS",
  ],
])("a refused upload holds up %s", async ([, keys, script, meanwhile, inTheEnd]) => {
  const bed = await start(keys.split(" ").filter(Boolean));
  await bed.play(script);
  expect(await bed.keysAfter(15)).toBe(meanwhile);
  expect(await bed.flush()).toContain("is denied");
  expect(await bed.keysAfter(0)).toBe(meanwhile);
  bed.store.isDenied = () => false;
  expect([await bed.flush(), await bed.keysAfter(0)]).toEqual(["done", inTheEnd]);
});

test("the order holds on each next leader", async () => {
  const bed = await start(["d/1"], 3);
  await bed.play("+d/2 -d/1 +d/refused -d/2 +d/m.tmp d/m.tmp>d/m 0d/_SUCCESS");
  for (const server of bed.cluster.servers.list) {
    await bed.keysAfter(2);
    server.crash("kill");
    expect(await bed.keysAfter(12)).toBe("d/1");
    server.start();
  }
  bed.store.isDenied = () => false;
  expect(await bed.keysAfter(20)).toBe("d/_SUCCESS d/m d/refused");
});

test("a file that is replaced all the time arrives, and holds up no marker for good", async () => {
  const bed = await start([]);
  await bed.play("+t t>state 0_SUCCESS");
  for (let count = 0; count < 40; count++) await bed.keysAfter(2).then(() => bed.play("+t t>state"));
  expect(await bed.keysAfter(0)).toBe("_SUCCESS state");
});

test("a file waits for its writer, and only what was closed holds up other changes", async () => {
  const bed = await start(["a/1", "j/report"]);
  await bed.play("+a/2 -a/1 +j/read");
  await bed.keysAfter(1);
  const [again, report, log] = [
    await bed.open("a/2", readWrite),
    await bed.open("j/report", readWrite | truncate),
    await bed.open("j/log", readWrite),
  ];
  await bed.open("j/read", readOnly);
  await bed.write(log, "half");
  await bed.play("0j/_SUCCESS");
  expect([await bed.keysAfter(90), bed.textOf("j/report")]).toEqual(["a/1 j/_SUCCESS j/read j/report", "old"]);
  await bed.close(again);
  expect(await bed.keysAfter(5)).toBe("a/2 j/_SUCCESS j/read j/report");
  expect([await bed.flush(), bed.textOf("j/log"), bed.textOf("j/report")]).toEqual(["done", "half", "old"]);
  await bed.write(report, "ne");
  expect([await bed.keysAfter(10), bed.textOf("j/report")][1]).toBe("old");
  await bed.close(report);
  expect([await bed.keysAfter(5), bed.textOf("j/report")][1]).toBe("ne");
});

test("a flush names the open and empty file that a change waits for", async () => {
  const bed = await start(["a", "b"]);
  await bed.play("+a -b");
  await bed.keysAfter(1);
  await bed.open("a", readWrite | truncate);
  expect([await bed.flush(), await bed.keysAfter(0)]).toEqual([expect.stringContaining("a, which a program has emptied"), "a b"]);
});
