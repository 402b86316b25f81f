/** What the gateway answers below `.snapshots`. test/nfs/kernel.test.ts has the client of Linux. */
import { expect, test } from "vitest";
import { RawClient, withMode } from "../nfs/raw-client.ts";
import { Site } from "../nfs/site.ts";

test("handles into a snapshot keep its rights, outlive the gateway, and end with the snapshot", { timeout: 120_000 }, async () => {
  await using site = new Site();
  const server = `127.0.0.1:${(await site.server()).port}`;
  const snapshot = (...words: string[]): Promise<string> => site.cfs("admin", "snapshot", ...words, "--server", server);
  const gateway = await site.gateway({
    stores: { main: { type: "cluster", server } },
    shares: [{ name: "/all", metadata: "main", squash: "none" }],
  });
  using first = await RawClient.connect(gateway);
  const root = await first.mount("/all");
  const directory = await first.mkdir(root, "directory");
  const file = await first.create(directory, "file", 0o4700);
  const text = "old".repeat(500_000);
  for (const at of [0, 750_000]) await first.write(file, at, text.slice(at, at + 750_000));
  const names = Array.from({ length: 40 }, (_, number) => `name-${number}`);
  await Promise.all(names.map((name) => first.create(directory, name)));
  expect(await first.status("LOOKUP", directory, ".snapshots")).toBe("NOENT");

  await snapshot("create", "/", "--name", "one");
  await first.write(file, 0, "new");
  await first.call("SETATTR", file, ...withMode(0o644), 0);
  const folder = await first.lookup(directory, ".snapshots");
  const top = await first.lookup(folder, "one");
  const old = await first.lookup(top, "file");
  await gateway.stop();
  await gateway.start();

  using client = await RawClient.connect(gateway);
  using user = await RawClient.connect(gateway, 1000);
  expect((await client.read(old)) === text).toBe(true);
  expect(await client.stat(old)).toMatchObject({ mode: 0o700, size: text.length });
  expect([await user.status("READ", file, 0n, 1), await user.status("READ", old, 0n, 1)]).toEqual(["OK", "ACCES"]);
  expect((await Array.fromAsync(client.pages(top))).flat().sort()).toEqual([".", "..", "file", ...names].sort());
  expect((await Array.fromAsync(client.pages(directory))).flat()).not.toContain(".snapshots");
  expect([await client.lookup(top, ".."), await client.lookup(folder, "..")]).toEqual([folder, directory]);
  const changes = [
    client.status("WRITE", old, 0n, 1, 0, "x"),
    client.status("SETATTR", old, ...withMode(0o666), 0),
    client.status("MKDIR", folder, "new", ...withMode(0o777)),
    client.status("REMOVE", top, "file"),
    client.status("RENAME", directory, "file", top, "new"),
    client.status("LINK", old, directory, "new"),
  ];
  expect(await Promise.all(changes)).toEqual(["ROFS", "ROFS", "ROFS", "ROFS", "ROFS", "XDEV"]);

  await snapshot("create", "/", "--name", "two");
  const { ctime } = await client.stat(folder);
  await snapshot("delete", "one");
  expect((await client.stat(folder)).ctime).not.toBe(ctime);
  expect([await client.status("LOOKUP", folder, "one"), await client.status("READ", old, 0n, 1)]).toEqual(["NOENT", "STALE"]);
});
