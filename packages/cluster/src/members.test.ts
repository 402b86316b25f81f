/** Membership over real sockets. */
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import { expect, test } from "vitest";
import { Members } from "./members.ts";

test("membership starts although the name of another node does not resolve", async () => {
  const opening = Members.open(
    { clock: systemClock(), random: systemRandom(), logger: silentLogger, onMember: () => undefined, probe: async () => false },
    {
      clusterId: "c".repeat(32),
      nodeId: "1".repeat(32),
      listen: { host: "127.0.0.1", port: 0 },
      address: "127.0.0.1:1",
      // This label is too long for DNS, so no name server is asked.
      seeds: [`${"x".repeat(64)}.invalid:9400`, "127.0.0.1:2"],
      keys: () => null,
    },
  );
  await expect(opening.then((members) => members.close())).resolves.toBeUndefined();
});
