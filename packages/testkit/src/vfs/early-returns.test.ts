/** A mount gives leases back before others ask, and keeps what it needs itself. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, LeaseMode } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { newFile, turn, withTwo } from "./fixture.ts";
import type { Mounted } from "./fixture.ts";

async function makeFiles(mount: Mounted, count: number): Promise<InodeNumber[]> {
  const files: InodeNumber[] = [];
  for (let number = 0; number < count; number++) files.push(await mount.make(`${number}`));
  await mount.vfs.syncAll();
  return files;
}

function held({ server, remote }: Mounted, ino: InodeNumber | undefined): LeaseMode {
  return server.sharing.leases.held(remote.clientId, ino as InodeNumber);
}

async function changeAll(mount: Mounted, files: readonly InodeNumber[]): Promise<void> {
  for (const ino of files) await mount.change(ino, { mode: 0o600 });
  await turn();
}

test.each([
  { sharesWork: true, largest: 97 },
  { sharesWork: false, largest: 1 },
])("a run of recalls takes all idle leases, after the kernel has forgotten them: %j", ({ sharesWork, largest }) =>
  withTwo(async (one, other) => {
    one.remote.sharesWork = sharesWork;
    const files = await makeFiles(one, 100);
    await changeAll(other, files.slice(0, 2));
    await one.attributes(files[50] as InodeNumber);
    const released = vi.spyOn(one.remote, "releaseLease");
    const kernel = Promise.withResolvers<void>();
    one.vfs.onInvalidate = (what, forgot) => ("ino" in what && what.ino === files[99] ? void kernel.promise.then(forgot) : forgot?.());
    await changeAll(other, files.slice(2, 3));
    expect(held(one, files[99])).toBe("read");
    kernel.resolve();
    while (held(one, files[99]) !== "none") await turn();
    expect(files.filter((ino) => held(one, ino) !== "none")).toEqual([files[50]]);
    expect(Math.max(...released.mock.calls.map(([, , details]) => 1 + (details?.along?.length ?? 0)))).toBe(largest);
  }),
);

test("recalls count as a run also when a job comes to the directory only now and then", () =>
  withTwo(async (one, other) => {
    const files = await makeFiles(one, 100);
    for (const ino of files.slice(0, 3)) {
      one.clock.advance(1_500);
      await changeAll(other, [ino]);
    }
    expect(held(one, files[99])).toBe("none");
  }));

test("leases that go back together wait behind a command that uses one of them", () =>
  withTwo(async (one, other) => {
    const files = await makeFiles(one, 3);
    await other.make("neighbour");
    vi.spyOn(one.server, "makeDurable").mockReturnValue();
    await changeAll(one, files.slice(2));
    const released = vi.spyOn(one.remote, "releaseLease");
    await one.vfs.leases.giveBack(files);
    await turn();
    expect(released.mock.calls.map(([, , details]) => [details?.along?.length, details?.isAhead])).toEqual([[2, false]]);
  }));

test("a reader that has listed the files of a writer gets their leases in pages", () =>
  withTwo(async (one, other) => {
    await other.open(await other.make("open"));
    await makeFiles(one, 200);
    await other.list(rootInode, true);
    const { callCount } = other.remote;
    for (let number = 0; number < 200; number++) await other.lookup(`${number}`).then(turn);
    expect(other.remote.callCount - callCount).toBeLessThan(20);
  }));

test("a walk recalls no directory that it does not enter", () =>
  withTwo(async (one, other) => {
    const folder = { ...newFile, kind: "directory" } as const;
    const [entered, passed] = [await one.make("entered", folder), await one.make("passed", folder)];
    await other.list();
    await other.list(entered);
    await turn();
    // A mount of 0.4.0 asks so.
    await expect(other.remote.fetchInode(passed, false, "ifFree")).rejects.toMatchObject({ code: "BUSY" });
    expect(held(one, passed)).toBe("write");
  }));

test("of the leases that go back together, the kernel hears only of the files that it knows", () =>
  withTwo(async (one, other) => {
    const [known, forgotten] = await makeFiles(one, 2);
    await other.make("neighbour");
    one.vfs.forget(forgotten, 1);
    const told = [];
    one.vfs.onInvalidate = (what, forgot) => (told.push(what.ino), forgot?.());
    expect(held(one, forgotten)).toBe("read");
    await one.vfs.leases.giveBack([known, forgotten]);
    await turn();
    expect([told.includes(known), told.includes(forgotten)]).toEqual([true, false]);
    expect([held(one, known), held(one, forgotten)]).toEqual(["none", "none"]);
  }));
