/** Needs root, FUSE and Python. A call by path beside the renames of other mounts. */
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isLong, whySkipped } from "../settings.ts";

const timeout = isLong ? 1_800_000 : 300_000;

describe.skipIf(whySkipped("racing names") !== null)("on three mounts", { timeout }, () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1 });
    for (const name of ["a", "b", "c"]) await cluster.mount({ name });
  });
  afterAll(() => cluster.destroy());

  async function expectRight(kind: string, count: number): Promise<void> {
    const words = [kind, String(isLong ? 20 * count : count), ...cluster.mounts.map(({ path }) => join(path, kind))];
    const { stdout, stderr } = await cluster.run("python3", [join(import.meta.dirname, "src/racing-names.py"), ...words], timeout);
    expect(stdout + stderr).toBe("right\n");
  }

  test("a name that is replaced again and again always leads to a file", () => expectRight("replace", 50));

  test("exactly one of the renames of a file succeeds", () => expectRight("claim", 150));
});
