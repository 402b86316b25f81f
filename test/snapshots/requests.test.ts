/** What a file of a data set costs the mount and the server. Needs root, /dev/fuse and Python. */
import { Cluster, freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Python } from "../mounts/python.ts";
import { whySkipped } from "../settings.ts";

const fileCount = 500;

/** By the label of the counter. */
async function countsAt(http: string): Promise<Map<string, number>> {
  const text = await (await fetch(`http://${http}/metrics`)).text();
  const lines = text.matchAll(/^cfs_(?:frontend_)?operations_total\{\w+="(\w+)"\} (\d+)/gm);
  return new Map(lines.map(([, name = "", count]) => [name, Number(count)]));
}

/** For each address: the requests for one file, rounded to halves. */
async function costOf(addresses: readonly string[], work: () => Promise<unknown>): Promise<Record<string, number>[]> {
  const before = await Promise.all(addresses.map(countsAt));
  await work();
  return (await Promise.all(addresses.map(countsAt))).map((counts, at) => {
    const added = [...counts].map(([name, count]) => [name, count - (before[at]?.get(name) ?? 0)] as const);
    const shares = added.map(([name, count]) => [name, Math.round((2 * count) / fileCount) / 2] as const);
    return Object.fromEntries(shares.filter(([, share]) => share > 0));
  });
}

test.skipIf(whySkipped("requests for a data set") !== null)("paths cost no round trips, and still show the present snapshot", async () => {
  const [serverHttp, mountHttp] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  await using cluster = await Cluster.start({ drives: 1, shards: 3, serverFlags: ["--http", serverHttp] });
  const snapshot = (...words: string[]): Promise<unknown> => cluster.cfsMust(["admin", "snapshot", ...words, "--server", cluster.address]);
  const paths = `paths = [f'c{at % 10}/{at}.jpg' for at in range(${fileCount})]`;
  const first = await cluster.mount({ name: "writer" });
  using writer = new Python(first.path, cluster.environment);
  await writer.must(paths);
  await writer.must("for path in paths: os.makedirs(os.path.dirname(path), exist_ok=True); open(path, 'w').write(path)");
  await snapshot("create", "/", "--name", "v1");
  await writer.must("os.chdir('/')");
  await first.umount();

  const mount = await cluster.mount({ name: "reader", flags: ["--http", mountHttp] });
  using reader = new Python(mount.path, cluster.environment);
  await reader.must(`${paths}; import random, threading; random.Random(1).shuffle(paths)`);
  for (const top of [".", ".snapshots/v1"]) {
    const epoch = (): Promise<unknown> =>
      reader.must(`for path in paths: assert open(os.open('${top}/' + path, os.O_NOATIME), 'rb', 0).read() == path.encode()`);
    expect(await costOf([serverHttp, mountHttp], epoch), top).toEqual([{}, { lookup: 1, open: 1, read: 1, release: 1 }]);
  }

  // The thread keeps the name in the kernel and the snapshot held, up to the deletion.
  await reader.must("def look(): return [threading.Event().wait(0.01) for _ in iter(lambda: os.path.exists('.snapshots/v1/c0'), False)]");
  await reader.must("looking = threading.Thread(target=look, daemon=True); looking.start(); os.unlink('c0/0.jpg')");
  await snapshot("delete", "v1");
  expect(await reader.run("os.stat('.snapshots')")).toBe("ENOENT");
  await reader.must("looking.join()");
  await snapshot("create", "/", "--name", "v1");
  await reader.must("assert [os.path.exists(f'.snapshots/v1/c0/{at}.jpg') for at in (0, 10)] == [False, True]; os.chdir('/')");
});
