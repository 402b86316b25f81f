/** A gateway loses its network while another gateway of the cluster goes on. */
import { programs } from "@cfs/nfs/testing";
import { Cable, freePort } from "@cfs/testkit";
import { expect, onTestFailed, test } from "vitest";
import { encode, RawClient, withSize } from "./raw-client.ts";
import { op, openSession } from "./raw-session.ts";
import type { RawSession } from "./raw-session.ts";
import { Site } from "./site.ts";

const [granted, denied] = [0, 1];
const large = "l".repeat(9000);

/** The reply of NLM has an empty cookie and the status. */
async function lock({ rpc }: RawClient, file: string): Promise<number> {
  return (await rpc.call(programs.nlm, 4, 2, encode("", 0, 1, "host", file, "", 1, 0n, 0n, 0, 1))).u64();
}

async function unlock({ rpc }: RawClient, file: string): Promise<void> {
  await rpc.call(programs.nlm, 4, 4, encode("", "host", file, "", 1, 0n, 0n));
}

/** Opens and locks the file with NFS 4.1, and returns the state id of the lock. */
async function lock4(session: RawSession, file: string): Promise<{ readonly fixed: string }> {
  const stateOf = async (...operation: Parameters<RawSession["run"]>): Promise<{ readonly fixed: string }> => {
    const { reply } = await session.run(...operation);
    // The results of SEQUENCE and PUTFH come first.
    reply.skip(52);
    return { fixed: reply.fixed(16) };
  };
  const opened = await stateOf(file, op.open, 0, 3, 0, 0n, "opener", 0, 4);
  return stateOf(file, op.lock, 2, 0, 0n, 100n, 1, 0, opened, 0, 0n, "locker");
}

test("clients go on with their writes and locks, and get errors for what others have taken", async () => {
  await using cable = await Cable.open();
  await using site = new Site();
  const address = `127.0.0.1:${(cable.serverPort = await freePort())}`;
  await site.start(["server", "start", "--data", site.directory("drive"), "--listen", address, "--advertise", cable.address], 0);
  const shared = { name: "shared", metadata: "main", squash: "none" };
  const gateway = await site.gateway({
    state: "far",
    stores: { main: { type: "cluster", server: cable.address }, disk: { type: "disk", path: "store" } },
    shares: [
      shared,
      { name: "metadata", metadata: "main", content: "disk", squash: "none" },
      { name: "content", metadata: "disk", content: "main", squash: "none" },
    ],
  });
  onTestFailed(() => console.error(gateway.log));
  using far = await RawClient.connect(gateway);
  using near = await RawClient.connect(
    await site.gateway({ state: "near", stores: { main: { type: "cluster", server: address } }, shares: [shared] }),
  );
  const top = await far.mkdir(await far.mount("shared"), "top");
  const make = (name: string): Promise<string> => far.create(top, name);
  const [kept, taken, both, kept4, taken4] = await Promise.all([make("kept"), make("taken"), make("both"), make("kept4"), make("taken4")]);
  const stored = [await far.create(await far.mount("metadata"), "file"), await far.create(await far.mount("content"), "file")];
  const session = await openSession(far.rpc);
  const [keptState, takenState] = [await lock4(session, kept4), await lock4(session, taken4)];
  expect([await lock(far, kept), await lock(far, taken)]).toEqual([granted, granted]);
  // With only a lease to read, a change passes the check of its lock and then waits.
  for (const client of [near, far]) await client.read(taken);
  for (const file of [kept, both]) await far.write(file, 0, "old", 2);

  cable.cut();
  const waiting = Promise.all([far.status("WRITE", taken, 0n, 4, 2, "mine"), far.status("SETATTR", taken, ...withSize(0n), 0)]);
  const verifier = await far.write(kept, 0, "late");
  await far.write(both, 0, "mine");
  const storing = Promise.all(stored.map((file) => far.write(file, 0, large, 2)));
  await near.write(both, 0, "theirs", 2);
  expect([await lock(near, taken), await lock(near, taken4)]).toEqual([granted, granted]);
  await near.write(taken, 0, "theirs", 2);
  cable.repair();

  expect([await far.commit(kept), await far.status("COMMIT", both, 0n, 0)]).toEqual([verifier, "IO"]);
  expect(await waiting).not.toContain("OK");
  expect(await far.status("WRITE", taken, 0n, 4, 2, "mine")).toBe("IO");
  expect(await far.status("READ", taken, 0n, 4)).toBe("IO");
  expect(await Promise.all([kept, taken, both].map((file) => near.read(file)))).toEqual(["late", "theirs", "theirs"]);
  expect([await lock(near, kept), await lock(near, kept4)]).toEqual([denied, denied]);
  expect((await session.run(kept4, op.write, keptState, 0n, 2, "mine")).status).toBe("OK");
  expect((await session.run(taken4, op.write, takenState, 0n, 2, "mine")).status).toBe("EXPIRED");
  expect((await session.run(taken4, op.freeState, takenState)).status).toBe("OK");
  await unlock(far, taken);
  await far.write(taken, 0, "again", 2);

  await storing;
  await gateway.crash();
  using again = await RawClient.connect(gateway);
  for (const file of stored) expect(await again.read(file)).toBe(large);
});
