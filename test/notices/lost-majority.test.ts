/** The mails of three servers with certificates, of which two die. Needs root. */
import { mkdirSync } from "node:fs";
import { MailServer } from "@cfs/notices/testing";
import { freePort, TestNode, withNodes } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { mailFlags, patiently } from "./mail-flags.ts";

test.skipIf(whySkipped("notices") !== null)(
  "a server that starts without its majority sends, and the end follows",
  { timeout: 600_000 },
  async () => {
    await using mail = await MailServer.listen("smtp");
    await withNodes({ nodes: 0 }, async (cluster) => {
      vi.stubEnv("HOME", cluster.base);
      onTestFinished(() => void vi.unstubAllEnvs());
      for (const number of [1, 2, 3]) cluster.nodes.push(new TestNode(cluster.base, number, await freePort(), 2));
      const [first, second, last] = cluster.nodes as [TestNode, TestNode, TestNode];
      // So only the first server has the secret of the authority.
      const start = async (node: TestNode, ...words: string[]): Promise<void> => {
        const HOME = node === first ? cluster.base : `${cluster.base}/home${cluster.nodes.indexOf(node)}`;
        mkdirSync(HOME, { recursive: true });
        await node.start(words, { ...cluster.environment, HOME });
      };
      const admin = (...words: string[]): ReturnType<typeof cluster.cfs> => cluster.cfs(["admin", ...words, "--server", first.address]);
      await start(first, "init", "--shards", "1");
      for (const node of [second, last])
        await start(node, "join", "--token", /cfs-node-\S+/.exec((await admin("token", "create", "--node")).stdout)?.[0] ?? "");
      await expect.poll(async () => (await admin("status")).stdout, { ...patiently, interval: 3_000 }).toContain("or 1 server");

      const refused = await admin("notify", "add", "ops", ...mailFlags(mail, cluster.base, "mistyped"));
      expect(refused.stderr).toContain("refuses the user or the password");
      expect((await admin("notify", "add", "ops", ...mailFlags(mail, cluster.base))).stdout).toContain("added ops");
      await Promise.all(cluster.nodes.map((node) => node.end("SIGKILL")));
      await start(last, "start");
      await expect.poll(() => mail.subjects, patiently).toEqual(["test of ops", expect.stringMatching(/^critical: server 3 cannot serve/)]);

      await last.end("SIGTERM");
      await Promise.all(cluster.nodes.map((node) => start(node, "start")));
      await expect.poll(() => mail.subjects.slice(2), patiently).toEqual(["all is well"]);
    });
  },
);
