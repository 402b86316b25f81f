/** A mount makes changes without its network, another one goes on, and then the first is back. */
import { allButRoot, lockEndMax } from "@cfs/core";
import type { LockRange } from "@cfs/vfs";
import { describe, expect, test } from "vitest";

import { plainFile } from "./crowd-program.ts";
import { Crowd } from "./crowd.ts";
import type { Mounted } from "./mount-node.ts";
import { superuser } from "./mount-user.ts";
import { PathShell } from "./path-shell.ts";

const large = "L".repeat(6_000);
const plain = { killSetId: false, fromPageCache: false };

/** The far mount has made d/a, d/b, d/large and d/sub, and has all their leases. */
async function begun(serverCount: number, settings: Parameters<Crowd["start"]>[0] = {}) {
  const crowd = new Crowd(1, false, [serverCount]);
  crowd.wires.delayMeanUs = 300;
  await crowd.start(settings);
  const [mount, other] = crowd.mounted as [Mounted, Mounted];
  const [far, near] = [new PathShell(mount.vfs), new PathShell(other.vfs)];
  const run = <T>(work: () => T | Promise<T>): Promise<T> => crowd.finish((async () => work())());
  await run(async () => {
    for (const path of ["d", "d/sub", "d/sub/first"]) await far.mkdir(path);
    await far.remove("d/sub/first");
    for (const [name, text] of Object.entries({ a: "A", b: "B", large })) await far.write(`d/${name}`, text);
    await mount.vfs.syncAll();
  });
  const tree = async (): Promise<Record<string, string>> => {
    const entries = Object.entries(await run(() => near.tree()));
    return Object.fromEntries(entries.map(([path, text]) => [path.replace(/^lost\+found\/[^/]*/, "kept"), text.replace(large, "L")]));
  };
  const syncError = (): Promise<unknown> => run(() => mount.vfs.syncAll()).catch((reason: unknown) => reason);
  return { crowd, mount, far, near, run, tree, syncError };
}

type Script = (shell: PathShell) => Promise<unknown>;
type Step = readonly ["write" | "append" | "rename" | "link" | "copy" | "tag", string, string] | readonly ["mkdir" | "remove", string];

function steps(...list: readonly Step[]): Script {
  return async (shell) => {
    for (const [call, path, other = ""] of list) await shell[call](path, other);
  };
}

interface Case {
  readonly name: string;
  readonly far: Script;
  readonly near: Script;
  /** How the tree differs from the one at the begin; null: it is gone. */
  readonly tree: Record<string, string | null>;
  /** The paths that the mount reports. */
  readonly conflicts?: readonly string[];
}

const elsewhere = steps(["write", "d/other", "O"]);
const cases: readonly Case[] = [
  {
    name: "all kinds of changes beside an unrelated one",
    far: steps(
      ["mkdir", "d/new"],
      ["write", "d/new/tmp", large],
      ["rename", "d/new/tmp", "d/a"],
      ["append", "d/b", "+"],
      ["link", "d/b", "d/sub/b"],
      ["copy", "d/large", "d/copy"],
      ["remove", "d/large"],
      ["tag", "d/copy", "far"],
    ),
    near: elsewhere,
    tree: { "d/other": "O", "d/new/": "", "d/a": "L", "d/b": "B+", "d/sub/": null, "d/sub/b": "B+", "d/copy": "L (far)", "d/large": null },
  },
  {
    name: "a file that gets its name after its bytes",
    far: async ({ vfs }) => {
      const parent = (await new PathShell(vfs).stat("d")).ino;
      const { entry, file } = await vfs.createUnnamed(parent, plainFile, 2, superuser);
      await vfs.write(file.handle, 0, Buffer.from(large), plain);
      await vfs.link(entry.attributes.ino, ...(await new PathShell(vfs).place("d/named")), superuser);
      await vfs.release(file.handle);
      vfs.forget(entry.attributes.ino, 2);
    },
    near: elsewhere,
    tree: { "d/other": "O", "d/named": "L" },
  },
  {
    name: "both create one name",
    far: steps(["write", "d/new", large]),
    near: steps(["write", "d/new", "near"]),
    tree: { "d/new": "near", "kept/new": "L" },
    conflicts: ["/d/new"],
  },
  {
    name: "both make one directory",
    far: steps(["mkdir", "d/new"], ["write", "d/new/file", "far"]),
    near: steps(["mkdir", "d/new"]),
    tree: { "d/new/": "", "kept/new/file": "far" },
    conflicts: ["/d/new"],
  },
  {
    name: "a temporary name is taken",
    far: steps(["write", "d/tmp", "far"], ["rename", "d/tmp", "d/a"]),
    near: steps(["write", "d/tmp", "near"]),
    tree: { "d/tmp": "near", "d/a": "far", "kept/": "" },
  },
  {
    name: "the directory is deleted",
    far: steps(["write", "d/sub/new", "far"]),
    near: steps(["remove", "d/sub"]),
    tree: { "d/sub/": null, "kept/new": "far" },
    conflicts: ["/d/sub/new"],
  },
  {
    name: "the directory is moved",
    far: steps(["write", "d/sub/new", "far"]),
    near: steps(["rename", "d/sub", "moved"]),
    tree: { "d/sub/": null, "moved/new": "far" },
  },
  {
    name: "both overwrite one file",
    far: steps(["write", "d/a", large], ["append", "d/a", "+"]),
    near: steps(["write", "d/a", "near"]),
    tree: { "d/a": "near", "kept/a": "L+" },
    conflicts: ["/d/a"],
  },
  {
    name: "a file with new bytes is deleted",
    far: steps(["append", "d/a", "far"]),
    near: steps(["remove", "d/a"]),
    tree: { "d/a": null, "kept/a": ".far" },
    conflicts: ["/d/a"],
  },
  {
    name: "a late rename does not hide that the file has changed",
    far: steps(["rename", "d/a", "d/c"], ["write", "d/c", "far"]),
    near: steps(["write", "d/a", "N"]),
    tree: { "d/a": null, "d/c": "N", "kept/c": "far" },
    conflicts: ["/d/c"],
  },
  {
    name: "the target of a rename is changed",
    far: steps(["write", "d/tmp", "far"], ["rename", "d/tmp", "d/a"]),
    near: steps(["append", "d/a", "+"]),
    tree: { "d/a": "A+", "kept/a": "far" },
    conflicts: ["/d/a"],
  },
  {
    name: "the source of a rename is replaced",
    far: steps(["rename", "d/a", "d/c"]),
    near: steps(["rename", "d/b", "d/a"]),
    tree: { "d/a": "B", "d/b": null },
    conflicts: ["/d/a"],
  },
  {
    name: "deleted files are changed or deleted, and a deleted directory is filled",
    far: steps(["remove", "d/a"], ["remove", "d/b"], ["remove", "d/sub"]),
    near: steps(["append", "d/a", "+"], ["remove", "d/b"], ["write", "d/sub/new", "near"]),
    tree: { "d/a": "A+", "d/b": null, "d/sub/": null, "d/sub/new": "near" },
    conflicts: ["/d/a", "/d/sub"],
  },
  {
    name: "the target of a copy is changed",
    far: steps(["copy", "d/large", "d/a"]),
    near: steps(["write", "d/a", "near"]),
    tree: { "d/a": "near", "kept/a": "L" },
    conflicts: ["/d/a"],
  },
  {
    name: "the sources of a copy and of a link are deleted",
    far: steps(["copy", "d/large", "d/copy"], ["link", "d/a", "d/link"]),
    near: steps(["remove", "d/large"], ["remove", "d/a"]),
    tree: { "d/large": null, "d/a": null, "d/copy": "" },
    conflicts: ["/d/copy", "/d/link"],
  },
  {
    name: "a new mode counts beside new bytes, but not against another mode, and gives no set-id bits",
    far: async (shell) => {
      for (const [name, mode] of Object.entries({ a: 0o600, b: 0o600, large: 0o4755 })) await shell.change(`d/${name}`, { mode });
    },
    near: async (shell) => {
      await steps(["append", "d/a", "+"], ["append", "d/large", "+"])(shell);
      await shell.change("d/b", { mode: 0o640 });
    },
    tree: { "d/a": "A+ (600)", "d/b": "B (640)", "d/large": "L+" },
    conflicts: ["/d/b", "/d/large"],
  },
  {
    name: "an attribute counts beside new bytes, but not against another value",
    far: steps(["tag", "d/a", "far"], ["tag", "d/b", "far"]),
    near: steps(["append", "d/a", "+"], ["tag", "d/b", "near"]),
    tree: { "d/a": "A+ (far)", "d/b": "B (near)", "kept/b": " (far)" },
    conflicts: ["/d/b"],
  },
];

function expectedTree({ tree }: Pick<Case, "tree">): Record<string, string | null> {
  const entries = Object.entries({ "d/a": "A", "d/b": "B", "d/large": "L", "d/sub/": "", ...tree });
  return Object.fromEntries(entries.filter(([, text]) => text !== null));
}

describe.each([1, 3])("with %i servers", (serverCount) => {
  test.each(cases)("$name", async (one) => {
    const { crowd, mount, far, near, run, tree, syncError } = await begun(serverCount);
    crowd.cutOff(mount);
    await run(() => one.far(far));
    await run(() => one.near(near));
    crowd.cutOff(null);
    const error = await syncError();
    expect(mount.vfs.conflicts.recent.map(({ path }) => path)).toEqual(one.conflicts ?? []);
    expect(error).toEqual(one.conflicts === undefined ? undefined : expect.objectContaining({ code: "IO" }));
    expect(await tree()).toEqual(expectedTree(one));
    expect(await run(() => far.tree())).toEqual(await run(() => near.tree()));
    await crowd.finish(crowd.servers.check());
  });
});

describe.each(["during", "after"])("dirty pages that the kernel writes back %s an outage", (when) => {
  const written = `MM${large.slice(2, 4096)}NN${large.slice(4098)}own`;

  test.each([
    ["are stored if only this mount has changed the file", elsewhere, false],
    ["do not overwrite another mount's bytes", steps(["write", "d/large", `T${large}`]), true],
  ])("%s", async (_, script, isShared) => {
    const { crowd, mount, far, near, run, syncError } = await begun(1);
    const { vfs } = mount;
    const handle = await run(() => far.open("d/large"));
    const writeBack = async (): Promise<void> => {
      const bytes = Buffer.from(written);
      for (const at of [0, 4096]) await vfs.write(handle, at, bytes.subarray(at, at + 4096), { ...plain, fromPageCache: true });
    };
    const isBack = Promise.withResolvers<void>();
    let dropped: Promise<void> | undefined;
    vfs.onInvalidate = (what, done) => {
      if (what.kind !== "inode") return done?.();
      dropped ??= (when === "after" ? isBack.promise : Promise.resolve()).then(writeBack);
      dropped.finally(done).catch(() => undefined); // The test awaits it.
    };
    crowd.cutOff(mount);
    await run(() => vfs.write(handle, large.length, Buffer.from("own"), plain));
    await run(() => script(near));
    crowd.cutOff(null);
    await run(() => far.stat("d/large"));
    await syncError();
    isBack.resolve();
    await run(() => dropped);
    const error = await run(() => vfs.sync(handle, false)).catch((reason: unknown) => reason);
    expect(error).toEqual(isShared ? expect.objectContaining({ code: "IO" }) : undefined);
    const after = await run(() => near.tree());
    expect(after["d/large"]).toBe(isShared ? `T${large}` : written);
    expect(Object.values(after)).toContain(written);
  });
});

test.each([
  ["leaves", elsewhere, "far"],
  ["replaces", steps(["write", "d/tmp", "near"], ["rename", "d/tmp", "d/a"]), "near"],
  ["deletes", steps(["remove", "d/a"]), undefined],
])("a late swap of a name that another mount %s", async (_, script, text) => {
  const { crowd, mount, far, near, run, tree, syncError } = await begun(1);
  const { vfs } = mount;
  vfs.conflicts.isRepeated = () => true;
  crowd.cutOff(mount);
  await run(async () => {
    const [parent, name] = await far.place("d/a");
    const { entry, file } = await vfs.createUnnamed(parent, plainFile, 2, superuser);
    await vfs.write(file.handle, 0, Buffer.from("far"), plain);
    await vfs.swaps.swap({ parent, name, ino: entry.attributes.ino, isExpected: (current) => current !== null }, superuser);
  });
  await run(() => script(near));
  crowd.cutOff(null);
  expect(await syncError()).toEqual(text === "far" ? undefined : expect.objectContaining({ code: "IO" }));
  expect(vfs.swaps.newestError === null).toBe(text === "far");
  const after = await tree();
  expect([after["d/a"], Object.keys(after).filter((path) => /kept|lost|cfs-draft/.test(path))]).toEqual([text, []]);
});

test.each([
  [1001, 1001],
  [0xffff_ffff, 1000],
])("kept data of user %i has its owner and mode, in a directory of user %i, and fsync reports it once", async (uid, directoryUid) => {
  const { crowd, mount, far, near, run } = await begun(1);
  const writer = new PathShell(mount.vfs, { ...superuser, uid, gid: uid });
  await run(() => far.change("d/a", { uid: 1000, gid: 1001 }).then(() => far.change("d/a", { mode: 0o6776 })));
  const handle = await run(() => far.open("d/a"));
  await run(() => mount.vfs.syncAll());
  crowd.cutOff(mount);
  await run(() => writer.append("d/a", "far"));
  await run(() => near.append("d/a", "near"));
  crowd.cutOff(null);
  await expect(run(() => mount.vfs.sync(handle, false))).rejects.toThrow(/\/d\/a: another mount has changed the file; .* \/lost\+found\//);
  await run(() => mount.vfs.sync(handle, false));
  const [top, directory, name] = (mount.vfs.conflicts.recent[0]?.keptAt ?? "").slice(1).split("/");
  expect(await run(() => near.stat(`${top}`))).toMatchObject({ uid: 0, mode: 0o1777 });
  expect(await run(() => near.stat(`${top}/${directory}`))).toMatchObject({ uid: directoryUid, mode: 0o700 });
  expect(await run(() => near.stat(`${top}/${directory}/${name}`))).toMatchObject({ uid: 1000, gid: 1001, mode: 0o776 });
});

test("a machine without a root grant keeps a new file whose directory has become private", async () => {
  const { crowd, mount, near, run, tree, syncError } = await begun(1, { ids: allButRoot });
  crowd.cutOff(mount);
  await run(() => new PathShell(mount.vfs, { ...superuser, uid: 1000, gid: 1000 }).write("d/sub/new", "far"));
  await run(() => near.change("d/sub", { mode: 0o700 }));
  crowd.cutOff(null);
  await syncError();
  expect(await tree()).toEqual(expectedTree({ tree: { "kept/new": "far" } }));
});

test("another name takes the data if lost+found is a file", async () => {
  const { crowd, mount, far, near, run, syncError } = await begun(1);
  crowd.cutOff(mount);
  await run(() => far.write("d/new", "far"));
  await run(() => steps(["write", "lost+found", "mine"], ["write", "d/new", "near"])(near));
  crowd.cutOff(null);
  await syncError();
  expect(mount.vfs.conflicts.recent[0]?.keptAt).toMatch(/^\/lost\+found\.1\/[^/]*\/new$/);
});

describe("a mount that is killed", () => {
  const far = steps(
    ["write", "d/tmp", large],
    ["rename", "d/tmp", "d/b"],
    ["write", "d/a", "far"],
    ["mkdir", "d/sub/x"],
    ["write", "d/sub/x/y", "Y"],
  );
  const tree = expectedTree({ tree: { "d/b": "L", "d/a": "near", "d/sub/": null, "d/sub/x/y": "Y" } });

  test("has its conflicts reported with their paths", async () => {
    const { crowd, mount, near, run, ...bed } = await begun(3, { keepsChanges: true });
    crowd.cutOff(mount);
    await run(() => steps(["write", "d/a", "far"], ["write", "d/sub/new", "far"])(bed.far));
    mount.node.crash();
    await run(() => steps(["write", "d/a", "near"], ["write", "d/sub/new", "near"])(near));
    crowd.cutOff(null);
    mount.node.start();
    await crowd.untilNone(() => (mount.node.mounted === null ? ["the next mount"] : []));
    expect(mount.node.inherited.map(({ path }) => path)).toEqual(["/d/a", "/d/sub/new"]);
    expect(await bed.tree()).toMatchObject({ "kept/a": "far", "kept/new": "far" });
  });

  /** Kills it when it has submitted so many commands after its return; 0: before it is back. */
  test.each([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11])("after %i commands of its redo loses nothing", async (count) => {
    const bed = await begun(count % 2 === 0 ? 1 : 3, { keepsChanges: true });
    const { crowd, mount, near, run } = bed;
    crowd.cutOff(mount);
    await run(() => far(bed.far));
    await run(() => near.write("d/a", "near"));
    const killSeq = mount.lastSeq + count;
    crowd.cutOff(null);
    while (mount.lastSeq < killSeq) await crowd.sim.run(crowd.sim.nowUs + 200);
    // What it has sent may or may not arrive.
    crowd.cutOff(mount);
    mount.node.crash();
    await run(() => near.write("d/a", "near"));
    crowd.cutOff(null);
    mount.node.start();
    await crowd.untilNone(() => (mount.node.mounted === null ? ["the next mount"] : []));
    const found = Object.entries(await bed.tree());
    expect(Object.fromEntries(found.filter(([path]) => path.startsWith("d/")))).toEqual(tree);
    expect(Object.values(await run(() => near.tree("lost+found")))).toContain("far");
  });
});

describe.each([1, 3])("the locks of a silent mount, with %i servers", (serverCount) => {
  const lockOf = (kind: "whole" | "range", type: "read" | "write", begin = 0n, end = lockEndMax): LockRange => {
    return { kind, type, begin, end, owner: "0".repeat(16), pid: 1 };
  };

  /** The far mount locks d/a and d/b. Returns which of the two it may still write afterwards. */
  async function afterOutage(own: LockRange, theirs: LockRange, restart: "never" | "before" | "after"): Promise<boolean[]> {
    const { crowd, mount, far, near, run } = await begun(serverCount);
    const handles = [await run(() => far.open("d/a")), await run(() => far.open("d/b"))];
    for (const handle of handles) await run(() => mount.vfs.lock(handle, own, false));
    const restartAll = async (when: string): Promise<void> => {
      if (when !== restart) return;
      for (const server of crowd.servers.list) server.crash("power");
      for (const server of crowd.servers.list) server.start();
      await crowd.sim.run(crowd.sim.nowUs + 5e6);
    };
    crowd.cutOff(mount);
    const other = await run(() => near.open("d/a"));
    await restartAll("before");
    await run(() => near.vfs.lock(other, theirs, false));
    await run(() => near.vfs.release(other));
    await restartAll("after");
    crowd.cutOff(null);
    const write = (handle: number): Promise<boolean> =>
      run(() => mount.vfs.write(handle, 0, Buffer.from("x"), plain)).then(Boolean, () => false);
    const mayWrite = [await write(handles[0] as number), await write(handles[1] as number)];
    const second = await run(() => near.open("d/b"));
    await expect(run(() => near.vfs.lock(second, { ...own, type: "write" }, false))).rejects.toMatchObject({ code: "AGAIN" });
    return mayWrite;
  }

  test.each(["never", "before", "after"] as const)("only the one that another mount has had is lost (restart: %s)", async (restart) => {
    expect(await afterOutage(lockOf("whole", "write"), lockOf("whole", "read"), restart)).toEqual([false, true]);
    expect(await afterOutage(lockOf("range", "read", 0n, 9n), lockOf("range", "write", 9n, 9n), restart)).toEqual([false, true]);
  });

  /** The far mount has appended under a lock, and released that, all without its network. */
  async function writtenUnderLock() {
    const bed = await begun(serverCount);
    const { crowd, mount, far, near, run } = bed;
    const [own, lock] = [await run(() => far.open("d/a")), lockOf("whole", "write")];
    await run(() => mount.vfs.lock(own, lock, false));
    await run(() => far.append("d/a", "1").then(() => mount.vfs.syncAll()));
    crowd.cutOff(mount);
    await run(() => far.append("d/a", "2"));
    const unlocked = mount.vfs.unlock(own, lock);
    return { ...bed, lock, unlocked, handle: await run(() => near.open("d/a")) };
  }

  test("a late write does not appear under the lock of another mount", async () => {
    const { crowd, near, run, tree, syncError, lock, handle } = await writtenUnderLock();
    await run(() => near.vfs.lock(handle, lock, false));
    crowd.cutOff(null);
    expect(String(await syncError())).toContain("another mount has locked the file");
    expect(await tree()).toMatchObject({ "d/a": "A1", "kept/a": "..2" });
  });

  test("a mount that asks for the lock during the redo gets it after the late write", async () => {
    const { crowd, mount, near, run, lock, handle } = await writtenUnderLock();
    const { listener } = mount.session;
    let [redo, isResumed] = [(): void => undefined, false];
    mount.session.listener = listener && {
      ...listener,
      onResumed: (late) => ([redo, isResumed] = [() => listener.onResumed?.(late), true]),
    };
    crowd.cutOff(null);
    await crowd.untilNone(() => (isResumed ? [] : ["the return"]));
    const read = Promise.resolve(near.vfs.lock(handle, lock, true)).then(() => near.tree("d/a"));
    await crowd.sim.run(crowd.sim.nowUs + 1e6);
    redo();
    expect(await run(() => read)).toEqual({ "d/a": "A12" });
  });

  test("stay if the lock of the other mount does not exclude them", async () => {
    expect(await afterOutage(lockOf("whole", "read"), lockOf("whole", "read"), "never")).toEqual([true, true]);
    expect(await afterOutage(lockOf("range", "write", 0n, 9n), lockOf("range", "write", 10n, 19n), "after")).toEqual([true, true]);
  });
});

test("others wait about 3 s for a silent mount, and a restart does not wait for it again", async () => {
  const { crowd, mount, near, run } = await begun(1);
  const { sim } = crowd;
  const timed = (work: () => Promise<unknown>): Promise<number> => {
    const beganUs = sim.nowUs;
    return run(() => work().then(() => (sim.nowUs - beganUs) / 1e6));
  };
  mount.node.process.pause();
  expect(await timed(() => near.write("d/a", "near"))).toBeLessThan(3.6);
  for (const server of crowd.servers.list) server.crash("kill");
  for (const server of crowd.servers.list) server.start();
  expect(await timed(() => near.write("new", "near").then(() => near.vfs.syncAll()))).toBeLessThan(3);
});
