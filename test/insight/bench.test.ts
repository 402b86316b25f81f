/** `cfs bench` sees the mount and the servers of a cluster. Needs root and /dev/fuse. */
import { withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("cfs bench on a cluster");

test.skipIf(reason !== null)("the busiest parts include the mount and a server, and a lost server is named", () =>
  withNodes({ serverFlags: ["--shards", "4"] }, async (cluster) => {
    const { path } = await cluster.mount("here");
    await cluster.nodes[2].end("SIGKILL");
    const words = ["bench", path, "--size", "32M", "--files", "20", "--threads", "1", "--seconds", "1", "--json"];
    const { stdout } = await cluster.cfsMust(words);
    const { figures, notMeasured } = JSON.parse(stdout) as {
      figures: { busiest: { name: string; of: string }[] }[];
      notMeasured: string[];
    };
    const parts = figures.flatMap(({ busiest }) => busiest.map(({ name, of }) => `${name} of ${of}`));
    expect(parts).toContain("event loop of the mount");
    expect(parts).toContainEqual(expect.stringMatching(/^event loop of server [12]$/));
    expect(parts).toContainEqual(expect.stringMatching(/cores? of this machine$/));
    expect(notMeasured).toEqual(["server 3: it is down, or runs a release before 0.4.0"]);
  }),
);
