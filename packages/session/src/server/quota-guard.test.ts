/** What a mount that knows no quotas may reserve or copy. */
import { rootInode, shardKeyCount } from "@cfs/core";
import type { CfsError, InodeNumber } from "@cfs/core";
import type { Account, ClientCommand } from "@cfs/namespace";
import { Shell } from "@cfs/namespace/testing";
import { expect, test } from "vitest";
import type { ShardLogs } from "./ports.ts";
import { barName, QuotaGuard } from "./quota-guard.ts";

test("a reservation or a copy of an older mount is measured against the room before it is applied", async () => {
  const shell = new Shell();
  const [source, ino] = [shell.make("source", "file", 0o666), shell.make("target", "file", 0o666)];
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  const reserve = { ...change, type: "allocate", ino, action: "reserve", keepSize: false, offsetBytes: 0, lengthBytes: 1 << 30 } as const;
  const copy = {
    ...change,
    type: "copyRange",
    source,
    target: ino,
    sourceOffsetBytes: 0,
    targetOffsetBytes: 0,
    lengthBytes: 2 ** 40,
  } as const;
  expect(shell.run({ ...reserve, ino: source, offsetBytes: 1 << 30, lengthBytes: 1 << 20 })).toBe(0);
  const state = shell.world.server;
  const asked: number[] = [];
  const tooFullFor = async (accounts: readonly Account[], bytes: number) => (
    asked.push(bytes),
    bytes > 1 << 20 ? (accounts[0] ?? null) : null
  );
  const guard = new QuotaGuard({
    shards: { list: [{ state }] } as unknown as ShardLogs,
    others: { read: () => expect.unreachable() },
    quotas: { bars: { full: new Set(), overdrawn: new Set() }, tooFullFor },
  });
  const judge = (command: ClientCommand): Promise<CfsError | null> | null => guard.refusalOf(command, { waitFor: (work) => void work() });
  expect(judge(reserve)).toBeNull();
  state.quotas.setOwnerCount({ after: 0, isDone: true });
  expect([(await judge(reserve))?.code, await judge(copy), await judge({ ...reserve, action: "punch" })]).toEqual(["QUOTA", null, null]);
  guard.knowsQuotas = true;
  expect([judge(reserve), asked]).toEqual([null, [1 << 30, 1 << 20]]);
});

test("an overdrawn quota bars no copy of its own bytes into a file without a name", async () => {
  const shell = new Shell();
  const [source, named] = [shell.make("source", "file", 0o666), shell.make("named", "file", 0o666)];
  const state = shell.world.server;
  const { uid, gid } = state.inode(source)!;
  const overdrawn = new Set([uid, 77].map((id) => barName({ kind: "user", id }, "bytes")));
  const guard = new QuotaGuard({
    shards: { list: [{ state }] } as unknown as ShardLogs,
    others: { read: () => expect.unreachable() },
    quotas: { bars: { full: overdrawn, overdrawn }, tooFullFor: () => expect.unreachable() },
  });
  guard.knowsQuotas = true;
  const judge = async (command: ClientCommand) => (await guard.refusalOf(command, { waitFor: (work) => void work() }))?.code;
  const change = (user: number) => ({ caller: { uid: user, gid, groups: null }, time: { sec: 1, nsec: 0 } });
  const node = { type: "makeNode", parent: rootInode, name: null, kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null } as const;
  const [own, foreign] = [1, 2].map((count) => (named + count * shardKeyCount) as InodeNumber) as [InodeNumber, InodeNumber];
  await judge({ ...node, ...change(uid), ino: own });
  await judge({ ...node, ...change(77), ino: foreign });
  const copyTo = (target: InodeNumber) =>
    judge({ type: "copyRange", ...change(uid), source, target, sourceOffsetBytes: 0, targetOffsetBytes: 0, lengthBytes: 1 << 20 });
  expect([await copyTo(own), await copyTo(foreign), await copyTo(named)]).toEqual([undefined, "QUOTA", "QUOTA"]);
});
