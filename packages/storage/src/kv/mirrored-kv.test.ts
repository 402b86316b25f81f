import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { CfsError, silentLogger } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { RocksEngine } from "./rocks-engine.ts";
import type { Engine, EngineMaker, MirroredKvOptions } from "./kv-options.ts";
import { MirroredKv } from "./mirrored-kv.ts";

const clock: Clock = {
  wallTime: () => ({ sec: 0, nsec: 0 }),
  monotonicMs: () => performance.now(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};
const bytes = (text: string): Uint8Array => Buffer.from(text);
const text = (value: Uint8Array | null): string | null => (value === null ? null : Buffer.from(value).toString());

let root = "";
let failed: string[] = [];
let errors: string[] = [];
const log = { ...silentLogger, error: (message: string) => void errors.push(message) };
const listener = { onMemberFailed: (directory: string) => void failed.push(directory), onResync: () => undefined };

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), "cfs-kv-"));
  failed = [];
  errors = [];
});
afterEach(() => rm(root, { recursive: true, force: true }));

const directories = (...names: string[]): string[] => names.map((name) => join(root, name));

async function openOn(names: string[], options: Partial<MirroredKvOptions> = {}, engines: EngineMaker = RocksEngine): Promise<MirroredKv> {
  return MirroredKv.open({ clock, log, engines }, directories(...names), listener, {
    storeId: "node",
    ...options,
  });
}

async function content(kv: MirroredKv): Promise<[string, string][]> {
  const entries = await kv.scan({ begin: "", end: "\xff\xff", limit: 10_000 });
  return entries.map((entry) => [entry.key, Buffer.from(entry.value).toString()]);
}

/** Drives that statfs shows as empty, as under a quota. */
class FullDrives implements EngineMaker {
  isFull = false;
  /** Only the directories with this end do not open while the drives are full. */
  unopened = "none";
  refusals = 0;
  readonly #code: "NO_SPACE" | "QUOTA";

  constructor(code: "NO_SPACE" | "QUOTA") {
    this.#code = code;
  }

  destroy(directory: string): Promise<void> {
    return RocksEngine.destroy(directory);
  }

  async open(...parts: Parameters<EngineMaker["open"]>): Promise<Engine> {
    const refuse = (): Promise<never> => Promise.reject(new CfsError(this.#code, `refusal ${++this.refusals}`));
    if (this.isFull && parts[0].endsWith(this.unopened)) return refuse();
    const engine = await RocksEngine.open(...parts);
    const write = engine.write.bind(engine);
    // As in RocksDB, no write works after a failed one.
    let hasFailed = false;
    engine.write = (...batch) => {
      hasFailed ||= this.isFull;
      return hasFailed ? refuse() : write(...batch);
    };
    return engine;
  }
}

describe("full drives", () => {
  it.each([
    ["NO_SPACE", ["a", "b"], "none"],
    ["NO_SPACE", ["a"], "none"],
    ["QUOTA", ["a", "b"], "/a"],
    ["QUOTA", ["a"], "/a"],
    ["QUOTA", ["a"], "standby"],
  ] as const)("that answer %s keep the copies %j readable, also if %s does not open", async (code, names, unopened) => {
    const engines = Object.assign(new FullDrives(code), { unopened });
    const kv = await openOn([...names], {}, engines);
    kv.write([{ key: "j", value: bytes("old") }]);
    await kv.flush({ sync: true });
    engines.isFull = true;
    kv.write([{ key: "k", value: bytes("v") }]);
    const flushed = kv.flush({ sync: true });
    const seen = new Set<string | null>();
    await expect.poll(() => (seen.add(text(kv.get("j"))), engines.refusals), { interval: 1 }).toBeGreaterThan(3 * names.length);
    engines.isFull = false;
    await flushed;
    await kv.close();
    expect([seen, failed, (await readdir(root)).toSorted()]).toEqual([new Set(["old"]), [], names]);
    await using again = await openOn(["a"]);
    expect((await content(again)).flat()).toEqual(["j", "old", "k", "v"]);
  });

  it.each(["endWaitsForSpace", "close"] as const)("fail the waiting batch after %s, and lose no copy", async (end) => {
    const engines = new FullDrives("NO_SPACE");
    await using kv = await openOn(["a", "b"], {}, engines);
    engines.isFull = true;
    kv.write([{ key: "k", value: bytes("v") }]);
    const flushed = kv.flush({ sync: true });
    await Promise.all([expect(flushed).rejects.toThrow(/^NO_SPACE/), kv[end]()]);
    expect(failed).toEqual([]);
  });

  it("keep a stale copy at a start, until a new one fits", async () => {
    await (await openOn(["a", "b"])).close();
    const alone = await openOn(["b"]);
    alone.write([{ key: "k", value: bytes("v") }]);
    await alone.close();
    let isFull = true;
    const hasSpace = async (): Promise<boolean> => !isFull;
    await using kv = await MirroredKv.open({ clock, log, hasSpace }, directories("a", "b"), listener, { storeId: "node" });
    await kv.resynced();
    const stale = await RocksEngine.open(join(root, "a"));
    expect([stale.marker()?.batchNumber, failed]).toEqual([1, directories("a")]);
    await stale.close();
    isFull = false;
    await kv.addMember(join(root, "a"));
    expect(kv.directories).toEqual(directories("b", "a"));
  });
});

/** Engines that fail or hang when told to. */
class Saboteur implements EngineMaker {
  readonly broken: Set<string> = new Set();
  readonly hanging: Set<string> = new Set();
  hangCount = 0;
  areScansDamaged = false;

  async open(...parts: Parameters<EngineMaker["open"]>): Promise<Engine> {
    const engine = await RocksEngine.open(...parts);
    const check = (): void => {
      if ([...this.broken].some((name) => engine.directory.endsWith(name))) throw new CfsError("IO", "the drive is gone");
    };
    return {
      directory: engine.directory,
      get: (key) => (check(), engine.get(key)),
      marker: () => engine.marker(),
      scan: async (...range) => {
        check();
        if (this.areScansDamaged) throw new CfsError("CORRUPT", "a block is damaged");
        return engine.scan(...range);
      },
      page: async (request) => {
        check();
        if (this.areScansDamaged) throw new CfsError("CORRUPT", "a block is damaged");
        return engine.page(request);
      },
      write: async (...batch) => {
        check();
        if ([...this.hanging].some((name) => engine.directory.endsWith(name))) {
          this.hangCount++;
          await new Promise(() => undefined);
        }
        await engine.write(...batch);
      },
      snapshot: () => engine.snapshot(),
      close: () => engine.close(),
    };
  }

  destroy(directory: string): Promise<void> {
    return RocksEngine.destroy(directory);
  }
}

describe("a state store", () => {
  it("shows writes at once, merged into scans in order, and keeps them", async () => {
    let kv = await openOn(["a"]);
    kv.write([
      { key: "b", value: bytes("1") },
      { key: "a", value: bytes("2") },
      { key: "\xff\x00", value: bytes("3") },
      { key: "empty", value: new Uint8Array(0) },
    ]);
    expect(text(kv.get("a"))).toBe("2");
    expect(text(kv.get("empty"))).toBe("");
    expect(kv.get("c")).toBeNull();
    await kv.flush({ sync: true });
    kv.write([
      { key: "b", value: null },
      { key: "ab", value: bytes("4") },
    ]);
    expect(kv.get("b")).toBeNull();
    expect(await content(kv)).toEqual([
      ["a", "2"],
      ["ab", "4"],
      ["empty", ""],
      ["\xff\x00", "3"],
    ]);
    expect(await kv.scan({ begin: "a", end: "empty", limit: 1 })).toHaveLength(1);
    await kv.close();
    kv = await openOn(["a"]);
    expect((await content(kv)).length).toBe(4);
    await kv.close();
    expect(failed).toEqual([]);
  });
});

describe("members", () => {
  it("that were away are filled again from the freshest, while writes go on", async () => {
    let kv = await openOn(["a", "b"]);
    kv.write(Array.from({ length: 3500 }, (_, at) => ({ key: `key ${at}`, value: bytes(`old ${at}`) })));
    await kv.close();
    kv = await openOn(["b"]);
    kv.write([
      { key: "key 7", value: null },
      { key: "key 8", value: bytes("new") },
    ]);
    await kv.close();
    kv = await openOn(["a", "b"]);
    expect(text(kv.get("key 8"))).toBe("new");
    for (let at = 0; at < 50; at++) {
      kv.write([
        { key: `key ${at * 70}`, value: bytes("during") },
        { key: `key ${at * 70 + 1}`, value: null },
      ]);
      await kv.flush({ sync: true });
    }
    await kv.resynced();
    expect(kv.directories.length).toBe(2);
    const expected = await content(kv);
    await kv.close();
    for (const name of ["a", "b"]) {
      const one = await openOn([name]);
      expect(await content(one)).toEqual(expected);
      await one.close();
    }
    expect(failed).toEqual([]);
  });

  it("that their owner takes away are gone without an error, but for the last one", async () => {
    const kv = await openOn(["a", "b"]);
    kv.write([{ key: "k", value: bytes("1") }]);
    await kv.flush({ sync: true });
    for (const directory of directories("a", "b")) kv.dropMember(directory, new CfsError("NO_DEVICE", "drive a leaves"));
    kv.write([{ key: "k", value: bytes("2") }]);
    await kv.flush({ sync: true });
    expect([kv.directories, text(kv.get("k")), failed, errors]).toEqual([directories("b"), "2", [], []]);
    await kv.close();
  });

  it("that fail are dropped, reads and writes go on, and a new one can be added", async () => {
    const engines = new Saboteur();
    const kv = await openOn(["a", "b", "c"], {}, engines);
    kv.write([{ key: "k", value: bytes("1") }]);
    await kv.flush({ sync: true });
    engines.broken.add("/a");
    expect(text(kv.get("k"))).toBe("1");
    expect([failed, errors]).toEqual([directories("a"), ["the state store no longer uses a copy"]]);
    engines.broken.add("/b");
    kv.write([{ key: "k", value: bytes("2") }]);
    await kv.flush({ sync: true });
    expect(failed).toEqual(directories("a", "b"));
    await kv.addMember(join(root, "d"));
    expect(kv.directories).toEqual(directories("c", "d"));
    engines.broken.add("/c");
    expect(text(kv.get("k"))).toBe("2");
    engines.broken.add("/d");
    kv.write([{ key: "k", value: bytes("3") }]);
    await expect(kv.flush({ sync: true })).rejects.toThrow(/no copy/);
    kv.write([]);
    await expect(kv.flush({ sync: true })).rejects.toThrow(/no copy/);
    await kv.close();
  });

  it("that hang are dropped when others were done", async () => {
    const engines = new Saboteur();
    const kv = await openOn(["a", "b"], { stallMs: 50 }, engines);
    engines.hanging.add("/b");
    kv.write([{ key: "k", value: bytes("1") }]);
    await kv.flush({ sync: true });
    expect(failed).toEqual(directories("b"));
    await kv.close();
  });

  it("that hang while they are being made hold up nobody once they are given up, and can be made again", async () => {
    const engines = new Saboteur();
    const kv = await openOn(["a", "b"], {}, engines);
    engines.hanging.add("/c");
    const added = kv.addMember(join(root, "c"));
    kv.write([{ key: "k", value: bytes("1") }]);
    const flushed = kv.flush({ sync: true });
    await expect.poll(() => engines.hangCount).toBe(1);
    kv.dropMember(join(root, "c"), new CfsError("TIMED_OUT", "the drive hangs"));
    await Promise.all([added, flushed]);
    expect([kv.directories, failed]).toEqual([directories("a", "b"), directories("c")]);
    engines.hanging.clear();
    await kv.released(join(root, "c"));
    await kv.addMember(join(root, "c"));
    expect(kv.directories).toEqual(directories("a", "b", "c"));
    await kv.close();
  });

  it("whose source fails during the fill can be added again", async () => {
    const engines = new Saboteur();
    await using kv = await openOn(["a"], {}, engines);
    engines.areScansDamaged = true;
    await kv.addMember(join(root, "b"));
    expect(failed).toEqual(directories("b"));
    engines.areScansDamaged = false;
    await kv.released(join(root, "b"));
    await kv.addMember(join(root, "b"));
    expect(kv.directories).toContain(join(root, "b"));
  });

  it("that cannot be read keep the store from starting empty", async () => {
    await writeFile(join(root, "a"), "");
    await expect(openOn(["a", "b"])).rejects.toThrow(join(root, "a"));
  });

  it("of another node, of a newer cfs, in use, or all half filled are refused", async () => {
    const kv = await openOn(["a"]);
    await expect(openOn(["a"])).rejects.toThrow(/BUSY/);
    kv.write([{ key: "k", value: bytes("1") }]);
    await kv.close();
    await expect(openOn(["a"], { storeId: "other" })).rejects.toThrow(/INVALID.*belongs to node/);
    const engine = await RocksEngine.open(join(root, "a"));
    await engine.write([], { storeId: "node", batchNumber: 9, isComplete: false });
    await engine.close();
    await expect(openOn(["a"])).rejects.toThrow(/CORRUPT: no complete copy/);
  });
});
