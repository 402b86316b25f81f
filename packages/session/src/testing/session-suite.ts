/**
 * What a mount may expect of its session, whoever is at the other end: call `sessionSuite` from a
 * test file with a factory.
 *
 * The real pair of client and server runs it, and so does the server in memory that the tests of
 * the vfs use. The promises are those of the Remote port (vfs, remote.ts).
 */
import { lockEndMax, rootInode, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Remote, VfsWait } from "@cfs/vfs";
import { describe, expect, test } from "vitest";
import { change, SuiteMount } from "./suite-mount.ts";

export interface SessionsUnderTest extends AsyncDisposable {
  /** The mount's end of a new session. */
  connect(): Promise<Remote>;
  /** All connections break. The mounts connect again by themselves. */
  breakConnections(): void;
  /** The server ends the session of this mount. */
  end(remote: Remote): Promise<void>;
}

type Mount = () => Promise<SuiteMount>;
type Case = (mount: Mount, sessions: SessionsUnderTest) => Promise<void>;

const gone = 9_999 as InodeNumber;
const slot = shardKeyOf(rootInode);
const toWrite = [{ key: slot, mode: "write" }] as const;

const commands: Readonly<Record<string, Case>> = {
  "a request sees the commands before it": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    expect((await one.remote.fetchDirent(rootInode, "file" as Name, false))?.dirent.ino).toBe(ino);
  },

  "the memory of a write comes back once, when it is durable": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    one.write(ino, 0, Buffer.from("bytes"), () => one.heard.push("released"));
    await one.durable();
    await one.make("later");
    await one.durable();
    expect(one.heard.filter((what) => what === "released")).toHaveLength(1);
    expect((await one.read(ino, 0, 5)).toString()).toBe("bytes");
  },

  "small writes take effect in their order, whether they continue each other or not": async (mount) => {
    const one = await mount();
    const files = [await one.make("a"), await one.make("b")].map((ino) => ({ ino, bytes: Buffer.alloc(1 << 20) }));
    for (let call = 0, offsetBytes = 0; call < 300; call++, offsetBytes += 3_000) {
      const { ino, bytes } = files[call === 7 || call === 299 ? 1 : 0] as (typeof files)[number];
      if (call === 20 || call === 30) offsetBytes += (call - 25) * 100;
      one.write(ino, offsetBytes, Buffer.alloc(3_000, call));
      bytes.fill(call % 256, offsetBytes, offsetBytes + 3_000);
    }
    for (const { ino, bytes } of files) expect((await one.read(ino, 0, 897_000)).equals(bytes.subarray(0, 897_000))).toBe(true);
    await one.durable();
    expect(one.rejections).toEqual([]);
  },

  "a listing sees the commands before a new access time": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    const kept = { mode: null, uid: null, gid: null, sizeBytes: null, mtime: null, isTouch: true, killSetId: false };
    one.submit({ type: "setAttributes", ino, atime: { sec: 9, nsec: 0 }, ctime: change.time, ...kept, ...change });
    expect(await one.names(10)).toEqual(["file"]);
    expect((await one.remote.fetchInode(ino, false))?.atimeSec).toBe(9);
  },

  "each command takes effect once, however often connections break": async (mount, sessions) => {
    const one = await mount();
    const names = Array.from({ length: 30 }, (_, index) => `file ${index}`);
    for (const [index, name] of names.entries()) {
      await one.make(name);
      if (index % 10 === 5) sessions.breakConnections();
    }
    await one.durable();
    expect((await one.names(1_000)).toSorted()).toEqual(names.toSorted());
    expect(one.rejections).toEqual([]);
  },

  "a command that fails on the server is reported with its number and inode": async (mount) => {
    const one = await mount();
    await one.make("file");
    one.submit({ type: "setXattr", ino: gone, name: "user.a", value: Buffer.from("b"), flags: 0, killSetGid: false, ...change });
    await one.durable();
    expect(one.rejections.map(({ seq, ino }) => ({ seq, ino }))).toEqual([{ seq: 2, ino: gone }]);
    expect(await one.names(10)).toEqual(["file"]);
  },

  "a session that the server ends fails what waits, and the next one begins anew": async (mount, sessions) => {
    const [one, other] = [await mount(), await mount()];
    one.remote.releaseLease = () => undefined;
    await one.remote.takeLeases(toWrite);
    const waiting = other.remote.takeLeases(toWrite).catch((reason: unknown) => reason);
    await expect.poll(() => one.heard).toContain("recall none");
    await sessions.end(other.remote);
    expect(await waiting).toMatchObject({ code: "STALE_HANDLE" });
    expect(other.lost).toHaveLength(1);
    await sessions.end(one.remote);
    await other.make("file");
    await other.durable();
    expect(await other.names(10)).toEqual(["file"]);
  },
};

const leases: Readonly<Record<string, Case>> = {
  "a record comes with a lease, which says whether others use it": async (mount) => {
    const [one, other] = [await mount(), await mount()];
    await one.remote.fetchInode(rootInode, false);
    expect(one.heard).toEqual(["may write"]);
    await other.remote.fetchInode(rootInode, false);
    expect([one.heard, other.heard]).toEqual([["may write", "recall read"], ["may read"]]);
    await other.remote.fetchInode(rootInode, false, "write");
    expect([one.heard.at(-1), other.heard.at(-1)]).toEqual(["recall none", "may write"]);
  },

  "whoever gets a lease sees what was changed under it before": async (mount) => {
    const [one, other] = [await mount(), await mount()];
    await one.remote.takeLeases(toWrite);
    const ino = await one.make("first");
    one.beforeRelease = () => one.write(ino, 0, Buffer.from("last words"));
    await other.remote.takeLeases(toWrite);
    expect((await other.read(ino, 0, 100)).toString()).toBe("last words");
  },

  "no two mounts get the same inode numbers": async (mount) => {
    const grants = [];
    for (const { remote } of [await mount(), await mount()]) grants.push(await remote.takeGrant(0), await remote.takeGrant(0));
    const sorted = grants.toSorted((a, b) => a.begin - b.begin);
    for (const [index, { begin, end }] of sorted.entries()) {
      expect(begin).toBeLessThan(end);
      expect(begin).toBeGreaterThanOrEqual(sorted[index - 1]?.end ?? 0);
    }
  },

  "a lock keeps others out until it is given back": async (mount) => {
    const [one, other] = [await mount(), await mount()];
    const ino = await one.make("file");
    const lock = { kind: "range", ino, type: "write", begin: 5n, end: 9n, owner: "1".repeat(16), pid: 7 } as const;
    await one.remote.lock(lock, false);
    await expect(other.remote.lock(lock, false)).rejects.toMatchObject({ code: "AGAIN" });
    expect(await other.remote.testLock({ ...lock, begin: 0n })).toMatchObject({ type: "write", begin: 5n, end: 9n });
    const waiting = other.remote.lock(lock, true);
    await one.remote.unlock(lock);
    await waiting;
    expect(await other.remote.testLock(lock)).toBeNull();
  },

  "who gives up waiting for a lock does not get it later": async (mount) => {
    const [one, other] = [await mount(), await mount()];
    const ino = await one.make("file");
    const lock = { kind: "whole", ino, type: "write", begin: 0n, end: lockEndMax, owner: "1".repeat(16), pid: 7 } as const;
    await one.remote.lock(lock, false);
    const wait: VfsWait = { isInterrupted: false, onInterrupt: null };
    const waiting = other.remote.lock(lock, true, wait).catch((reason: unknown) => reason);
    // The request is on its way, or waits.
    await other.remote.statistics();
    wait.onInterrupt?.();
    expect(await waiting).toMatchObject({ code: "INTERRUPTED" });
    await one.remote.unlock(lock);
    expect(await one.remote.testLock(lock)).toBeNull();
    await expect(other.remote.lock(lock, true, { isInterrupted: true, onInterrupt: null })).rejects.toMatchObject({ code: "INTERRUPTED" });
  },
};

const queries: Readonly<Record<string, Case>> = {
  "a listing has each name once, whatever its pages": async (mount) => {
    const one = await mount();
    const names = Array.from({ length: 25 }, (_, index) => `file ${index}`);
    for (const name of names) await one.make(name);
    for (const perPage of [1, 7, 25, 1_000]) expect((await one.names(perPage)).toSorted(), `${perPage}`).toEqual(names.toSorted());
  },

  "a read ends with the file, and holes are zeros": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    one.write(ino, 10_000, Buffer.from("end"));
    expect(await one.read(ino, 9_998, 100)).toEqual(Buffer.from("\0\0end"));
    expect(await one.read(ino, 20_000, 100)).toHaveLength(0);
    await expect(one.remote.read(gone, 0, 1)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  },

  "data and holes are found, and nothing behind the end": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    one.write(ino, 1 << 20, Buffer.alloc(4096, 1));
    expect(await one.remote.seek(ino, 0, 3)).toBe(1 << 20);
    expect(await one.remote.seek(ino, 1 << 20, 4)).toBe((1 << 20) + 4096);
    await expect(one.remote.seek(ino, 2 << 20, 3)).rejects.toMatchObject({ code: "NO_DEVICE" });
  },

  "a search for a hole passes short ones, also through very many extents": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    const offsets = Array.from({ length: 4_500 }, (_, at) => 8_192 + at * 4_000);
    for (const offset of [...offsets, 1 << 30]) one.write(ino, offset, Buffer.alloc(1, 1));
    expect([await one.remote.seek(ino, 8_192, 4), await one.remote.seek(ino, 8_193, 4)]).toEqual([(offsets.at(-1) ?? 0) + 1, 8_193]);
  },

  "preallocated space is known until it is written": async (mount) => {
    const one = await mount();
    const ino = await one.make("file");
    one.submit({ type: "allocate", ino, action: "reserve", keepSize: false, offsetBytes: 0, lengthBytes: 8192, ...change });
    expect(await one.remote.promisedBytes(ino, 0, 8192)).toBe(8192);
    one.write(ino, 0, Buffer.alloc(4096, 1));
    expect(await one.remote.promisedBytes(ino, 0, 8192)).toBe(4096);
  },

  "what does not exist is null": async (mount) => {
    const { remote } = await mount();
    expect(await remote.fetchInode(gone, true)).toBeNull();
    expect(await remote.fetchDirent(rootInode, "none" as Name, false)).toBeNull();
    expect(await remote.fetchXattr(rootInode, "user.none")).toBeNull();
  },

  "the statistics count files and free blocks": async (mount) => {
    const one = await mount();
    const before = await one.remote.statistics();
    await one.make("file");
    const after = await one.remote.statistics();
    expect(after.files - after.filesFree).toBe(before.files - before.filesFree + 1);
    expect(after.blocksAvailable).toBeGreaterThan(0);
    expect(after.blocks).toBeGreaterThanOrEqual(after.blocksFree);
  },
};

export function sessionSuite(name: string, open: () => Promise<SessionsUnderTest>): void {
  describe(`a session with ${name}`, () => {
    test.each(Object.entries({ ...commands, ...leases, ...queries }))("%s", async (_what, check) => {
      expect.hasAssertions();
      await using sessions = await open();
      await check(async () => new SuiteMount(await sessions.connect()), sessions);
    });
  });
}
