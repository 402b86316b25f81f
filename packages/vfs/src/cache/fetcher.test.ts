import { CfsError, rootInode, systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Inode } from "@cfs/namespace";
import { describe, expect, test } from "vitest";
import { Durability } from "../backlog/durability.ts";
import { Miss } from "../ports/miss.ts";
import type { Remote } from "../ports/remote.ts";
import { allLeased } from "../testing/all-leased.ts";
import { inode } from "../testing/inode.ts";
import { Fetcher } from "./fetcher.ts";
import { cacheBudgetDefaults, PartialState } from "./partial-state.ts";

const missing = { kind: "inode", ino: rootInode, withInline: false } as const;

/** A server that answers when it is told to. */
function lateServer(): {
  readonly remote: Remote;
  readonly answer: (inode?: Inode) => void;
  readonly asked: () => number;
  readonly leases: readonly (string | undefined)[];
} {
  const waiting: ((inode: Inode | null) => void)[] = [];
  let asked = 0;
  const leases: (string | undefined)[] = [];
  const fetchInode: Remote["fetchInode"] = (_ino, _withInline, lease) => {
    asked++;
    leases.push(lease);
    return new Promise((resolve) => waiting.push(resolve));
  };
  return { remote: { fetchInode } as unknown as Remote, answer: (inode) => waiting.shift()?.(inode ?? null), asked: () => asked, leases };
}

function world(): { state: PartialState; durability: Durability; fetcher: Fetcher; server: ReturnType<typeof lateServer> } {
  const server = lateServer();
  const leases = allLeased();
  const durability = new Durability({ memoryBytesMax: 1 << 20 });
  const state = new PartialState(cacheBudgetDefaults, leases, () => durability.durableSeq);
  return {
    server,
    durability,
    state,
    fetcher: new Fetcher({ clock: systemClock(), remote: server.remote, state, durability, leases }, cacheBudgetDefaults),
  };
}

describe("Fetcher", () => {
  test("asks once for what many need, and again when it is needed again", async () => {
    const { fetcher, server, state } = world();
    const both = [fetcher.fetch(missing), fetcher.fetch(missing)];
    expect(server.asked()).toBe(1);
    server.answer();
    await Promise.all(both);
    expect(state.inode(rootInode)).toBeNull();
    const again = fetcher.fetch(missing);
    expect(server.asked()).toBe(2);
    server.answer();
    await again;
  });

  test("what is leased and missing does not wait for commands on their way, unless these may be newer", async () => {
    const { fetcher, server, state, durability } = world();
    durability.submit(0, 0);
    for (const one of [missing, { ...missing, withInline: true }]) {
      const fetching = fetcher.fetch(one);
      server.answer();
      await fetching;
    }
    expect(state.inode(rootInode)).toBeNull();
    // Something that this command changed was forgotten: an answer without it would bring the old
    // form back.
    state.voidInode(rootInode, durability.lastSeq);
    const fetching = fetcher.fetch(missing);
    server.answer();
    await fetching;
    expect(server.leases).toEqual(["held", "held", "read"]);
  });

  test("what the server decides about a known inode is asked behind the commands that change it", async () => {
    const { fetcher, server, state, durability } = world();
    state.stampSeq = durability.submit(0, 0);
    state.addInode(inode(7, "file", { isAllocatedStale: true }));
    const { ino } = inode(7);
    const fetching = fetcher.fetch({ kind: "inode", ino, withInline: false });
    server.answer(inode(7, "file", { allocatedBytes: 8192 }));
    await fetching;
    expect(server.leases).toEqual(["read"]);
    expect(state.inode(ino)).toMatchObject({ allocatedBytes: 8192, isAllocatedStale: false });
  });

  test.each([
    ["a dropped record elsewhere does not void", 8, false],
    ["a later change of the file voids", 7, true],
  ])("%s the allocated bytes in an answer", async (_, changed, isAllocatedStale) => {
    const { fetcher, server, state, durability } = world();
    const file = inode(7, "file", { isAllocatedStale: true });
    state.stampSeq = durability.submit(0, 0);
    state.addInode(file);
    const fetching = fetcher.fetch({ kind: "inode", ino: file.ino, withInline: false });
    state.stampSeq = durability.submit(0, 0);
    state.voidInode(inode(8, "directory").ino, state.stampSeq);
    if (changed === file.ino) state.changeInode(file);
    server.answer(inode(7, "file", { allocatedBytes: 8192 }));
    await fetching;
    expect(file).toMatchObject({ isAllocatedStale, allocatedBytes: isAllocatedStale ? 0 : 8192 });
  });

  test("an answer from a lost session is not taken in", async () => {
    const { fetcher, server, state, durability } = world();
    const fetching = fetcher.fetch(missing);
    durability.reset(new CfsError("IO", "lost"));
    state.voidAll(0);
    server.answer();
    await fetching;
    expect(() => state.inode(rootInode)).toThrow(Miss);
  });

  test("an answer that a forgotten change has overtaken is not taken in", async () => {
    const { fetcher, server, state, durability } = world();
    const fetching = fetcher.fetch(missing);
    durability.submit(0, 0);
    state.voidInode(7 as InodeNumber, durability.lastSeq);
    server.answer();
    await fetching;
    expect(() => state.inode(rootInode)).toThrow(Miss);
  });
});

test.for([true, false])("a plan is taken only if the mount has had the lease since its question: %s", async (isUnbroken) => {
  const file = { ...inode(7), hasExtents: true, sizeBytes: 100_000 };
  const [plan, leases] = [{ isUsable: true }, Object.assign(allLeased(), { isTrueSince: () => isUnbroken })];
  const fetchInode: Remote["fetchInode"] = async (ino, _withInline, _lease, _mayShare, plans) => {
    plans?.set(ino, plan);
    return file;
  };
  const durability = new Durability({ memoryBytesMax: 1 << 20 });
  const state = new PartialState(cacheBudgetDefaults, leases, () => durability.durableSeq);
  const remote = { fetchInode, carriesPlans: true } as unknown as Remote;
  const fetcher = new Fetcher({ clock: new ManualClock(), remote, state, durability, leases }, cacheBudgetDefaults);
  // A later answer has brought the record.
  state.learnInode(file.ino, file, 0);
  const record = state.peekInode(file.ino) ?? expect.unreachable();
  for (let count = 0; count < 8; count++) fetcher.noteRead(record, 0);
  await fetcher.fetch({ kind: "inode", ino: file.ino, withInline: false });
  expect(record.plan).toBe(isUnbroken ? plan : null);
});
