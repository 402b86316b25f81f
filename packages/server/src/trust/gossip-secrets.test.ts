import { silentLogger, systemRandom } from "@cfs/core";
import { rulesWithGossipKey } from "@cfs/namespace";
import { World } from "@cfs/namespace/testing";
import { expect, test } from "vitest";
import { gossipSecrets } from "./gossip-secrets.ts";

const parts = { trust: () => null, random: systemRandom(), logger: silentLogger };

test("servers without certificates agree on one secret, as soon as none of them can be of 0.5.0", async () => {
  const world = new World();
  const log: Parameters<typeof gossipSecrets>[1] & { rulesVersion: number } = {
    rulesVersion: rulesWithGossipKey - 1,
    get book() {
      return world.server.trust();
    },
    run: (command) => Promise.resolve().then(() => ({ errno: world.run(command) })),
  };
  const [one, other] = [gossipSecrets(parts, log), gossipSecrets(parts, log)];
  expect([one(), other()]).toEqual([null, null]);

  log.rulesVersion = rulesWithGossipKey;
  const proposed = one();
  expect(other()).not.toEqual(proposed);
  await expect.poll(other).toEqual(proposed);
  world.restart();
  expect(gossipSecrets(parts, log)()).toEqual(proposed);
});
