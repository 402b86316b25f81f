/** Programs read snapshots below `.snapshots` of a mount. Needs root, /dev/fuse and Python. */
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Python } from "../mounts/python.ts";
import { whySkipped } from "../settings.ts";

describe.skipIf(whySkipped("browsing snapshots") !== null)(".snapshots on a mount", () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 3, shards: 3 });
  });
  afterAll(() => cluster.destroy());

  const snapshot = (...words: string[]): Promise<unknown> => cluster.cfsMust(["admin", "snapshot", ...words, "--server", cluster.address]);

  test("shows the files as they were, until the snapshot is deleted", async () => {
    const mount = await cluster.mount();
    const top = join(mount.path, "data");
    const step = async (name: string): Promise<void> => {
      const { stdout, stderr } = await cluster.run("python3", [join(import.meta.dirname, "src/browse.py"), name, top]);
      expect(stdout + stderr).toBe("right\n");
    };
    mkdirSync(top);
    await step("make");
    await snapshot("create", "/data", "--name", "one");
    using python = new Python(top, cluster.environment);
    expect(await python.run("os.stat('.snapshots/two')")).toBe("ENOENT");
    await snapshot("create", "/data", "--name", "two");
    await step("spoil");
    await step("check");

    // A copy inside of a shard reads nothing. The mount's process would count those bytes.
    const readBytes = (): number => Number(/^rchar: (\d+)/.exec(readFileSync(`/proc/${mount.workerPid}/io`, "utf8"))?.[1]);
    const before = readBytes();
    await python.must("source = os.open('.snapshots/two/sparse', 0); target = os.open('shared', os.O_CREAT | os.O_WRONLY)");
    await python.must("while os.copy_file_range(source, target, 1 << 30): pass");
    expect(readBytes() - before).toBeLessThan(1 << 20);
    await python.must("assert open('shared', 'rb').read() == bytes(8 << 20) + b'x' * (1 << 20)");

    await python.must("unread = os.open('.snapshots/two/program', 0)");
    await snapshot("delete", "two");
    expect(await python.run("os.stat('.snapshots/two/program')")).toBe("ENOENT");
    expect(await python.run("os.read(unread, 1)")).toBe("ESTALE");
    await snapshot("delete", "one");
    expect(await python.run("os.stat('.snapshots')")).toBe("ENOENT");
    await python.must("os.mkdir('.snapshots'); os.close(unread); os.close(source); os.close(target); os.chdir('/')");
    await mount.umount();
    expect(readFileSync(mount.logPath, "utf8")).not.toContain("without a CfsError");
  });

  test.for(["writethrough", "none", "writeback"])("a snapshot has writes that were not synced, with --cache-mode %s", async (mode) => {
    const mount = await cluster.mount({ name: mode, flags: ["--cache-mode", mode] });
    using python = new Python(mount.path, cluster.environment);
    await python.must(`file = os.open('${mode}', os.O_CREAT | os.O_WRONLY); os.write(file, b'a' * 300000); os.write(file, b'end')`);
    await snapshot("create", "/", "--name", mode);
    await python.must(`os.pwrite(file, b'later', 0); os.close(file); os.chdir('/')`);
    expect(readFileSync(join(mount.path, ".snapshots", mode, mode), "latin1")).toBe(`${"a".repeat(300_000)}end`);
    await mount.umount();
  });
});
