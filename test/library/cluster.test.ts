/** With several servers, the library packs and fetches fragments in the process of its user. */
import { randomBytes } from "node:crypto";
import { connect } from "@cfs/library";
import { withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

test("a batch gets all bytes after the server that it was told has died", () =>
  withNodes({ nodes: 3 }, async (cluster) => {
    const first = await cluster.serving();
    const options = { server: first.address, home: cluster.base };
    const files = new Map([5, 100 << 10, 20 << 20].map((size) => [`/${size}`, randomBytes(size)]));
    await using writer = await connect(options);
    await using reader = await connect(options);
    for (const [path, bytes] of files) await writer.writeFile(path, bytes, { flush: true });
    await first.end("SIGKILL");
    const outcomes = await reader.readFiles([...files.keys()]);
    const got = outcomes.map((one) => (one.status === "fulfilled" ? one.value : expect.fail(one.reason.message)));
    expect(Buffer.concat(got).equals(Buffer.concat([...files.values()]))).toBe(true);
    await writer.writeFile("/after", "x", { flush: true });
    expect(await reader.readFile("/after", "utf8")).toBe("x");
  }));
