/** A mount that dies together with the server, and another one that comes back alone. */
import { rootInode, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test } from "vitest";

import { SimRandom } from "../engine/sim-random.ts";
import { Simulation } from "../engine/simulation.ts";
import { MountNode } from "./mount-node.ts";
import { drawMountPlan } from "./mount-plan.ts";
import { standardMountRules } from "./mount-rules.ts";
import { superuser } from "./mount-user.ts";
import { ServerGroup } from "./server-group.ts";
import { SimWires } from "./sim-connection.ts";

test("who came back does not wait for ever for one that never does", async () => {
  const sim = new Simulation({ seed: 1 });
  const { random } = sim;
  const parts = {
    sim,
    random,
    wires: new SimWires(sim, random, null),
    rules: standardMountRules,
    logger: () => silentLogger,
    plan: drawMountPlan(new SimRandom(1)),
  };
  const server =
    new ServerGroup({ ...parts, onApplied: () => undefined, observe: () => undefined }).list[0] ?? expect.unreachable("there is a server");
  const mounts = [2, 3].map((id) => {
    return new MountNode(
      {
        ...parts,
        random: random.fork(`${id}`),
        history: { submitted: () => undefined, promised: () => undefined },
        onMounted: () => undefined,
      },
      id,
    );
  });
  server.start();
  for (const mount of mounts) mount.start();
  await sim.run(2e6);
  mounts[1]?.crash();
  server.crash("kill");
  server.start();
  await sim.run(3e6);
  const vfs = mounts[0]?.mounted?.vfs;
  const node = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
  let isMade = false;
  const made = Promise.resolve(vfs?.makeNode(rootInode, "name" as Name, node, superuser)).then(() => (isMade = true));
  await sim.run(20e6);
  expect(isMade).toBe(true);
  await made;
});
