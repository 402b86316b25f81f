/** Two gateways change one directory at the same time. */
import { expect, test } from "vitest";
import { behindAttributes, RawClient, readAttributes, withMode } from "./raw-client.ts";
import { Site } from "./site.ts";

const count = 60;

test("clients of NFS 3 share a directory, and never see old attributes of it", async () => {
  await using site = new Site();
  const stores = { main: { type: "cluster", server: `127.0.0.1:${(await site.server()).port}` } };
  const connect = async (state: string): Promise<RawClient> =>
    RawClient.connect(await site.gateway({ state, stores, shares: [{ name: "shared", metadata: "main", squash: "none" }] }));
  using one = await connect("one");
  using other = await connect("other");
  await one.mkdir(await one.mount("shared"), "all");
  const places = await Promise.all(
    [one, other].map(async (client) => ({ client, all: await client.lookup(await client.mount("shared"), "all") })),
  );

  let leftOutCount = 0;
  for (let at = 0; at < count; at++) {
    const { client, all } = places[at % 2]!;
    const reply = await client.call("MKDIR", all, `${at}`, ...withMode(0o755));
    reply.bool();
    reply.string();
    if (behindAttributes(reply).bool()) reply.skip(24);
    const nlink = reply.bool() ? readAttributes(reply).nlink : null;
    expect([null, at + 3]).toContain(nlink);
    if (nlink === null) leftOutCount++;
  }
  expect(leftOutCount, "the replies under a shared lease").toBeGreaterThan(count / 2);

  for (const [index, { client, all }] of places.entries()) {
    expect(await client.status("MKDIR", all, `${count - 2 + (1 - index)}`, ...withMode(0o755))).toBe("EXIST");
    await client.call("RENAME", all, `${1 - index}`, all, `moved ${index}`);
    await client.call("RMDIR", all, `${3 - index}`);
  }
  for (const { client, all } of places) {
    expect((await client.stat(all)).nlink).toBe(count);
    expect((await Array.fromAsync(client.pages(all))).flat()).toEqual(expect.arrayContaining(["moved 0", "moved 1", `${count - 1}`]));
  }
});
