/**
 * Drives that run full, also to the last byte by the files of other programs.
 *
 * Promises, beside those of filler.ts: programs get ENOSPC before cfs takes the reserve; a full
 * cluster starts, reads and deletes; the space of deleted files comes back.
 */
import { CfsError } from "@cfs/core";
import { blockBytes } from "@cfs/storage";

import { simulationOf } from "../family.ts";
import type { Family } from "../family.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import type { ServerNode } from "../mount/server-node.ts";
import { SafetyViolation } from "../violation.ts";
import { ownBytes, SmallCluster } from "./small-cluster.ts";

const planted: Readonly<Record<string, Partial<MountRules>>> = {
  /** Writes count the reserve as free space. */
  takeTheReserve: {
    engine: ({ capacity }) => void Object.defineProperty(capacity, "availableBytes", { get: () => capacity.report.freeBytes }),
  },
  /** The records of deleted segments go, and their fragments stay. */
  keepDeletedFragments: { engine: ({ segments }) => void (segments.freeAll = () => Promise.resolve()) },
};

export const fullFamily: Family = {
  name: "full",
  about: "1 to 4 servers whose drives run full, while servers fail",
  planted: Object.keys(planted),
  run: (seed, options) => {
    const rules = { ...standardMountRules, ...planted[options.planted ?? ""] };
    const cluster = new SmallCluster({ sim: simulationOf(seed, options), rules });
    return cluster.tell(async () => {
      await squeezeDrives(cluster);
      await fillUp(cluster);
      await cluster.readAndRemoveAll();
      await awaitSpace(cluster);
      await cluster.checkState();
    });
  },
};

/** A log without space for its next file answers AGAIN. */
function lacksSpace({ code, text }: CfsError): boolean {
  return code === "NO_SPACE" || (code === "AGAIN" && text.includes("no free space"));
}

function squeezeDrives(cluster: SmallCluster): Promise<void> {
  const { sim, servers } = cluster;
  const squeezed = new Set<ServerNode>();
  for (const server of servers.list)
    server.onFailedStart = (reason) => {
      // Others may have taken the space of the ballast too. The operator tries again.
      if (!squeezed.has(server) || !lacksSpace(CfsError.from(reason))) return sim.fail(reason);
      server.crash("kill");
      sim.queue.schedule(1e6, () => server.start());
    };
  return cluster.trouble(12e6, {
    squeeze: (server) => {
      squeezed.add(server);
      server.disk.limit(server.disk.usedBytes);
      return () => {
        squeezed.delete(server);
        server.disk.limit(ownBytes);
      };
    },
  });
}

async function fillUp(cluster: SmallCluster): Promise<void> {
  await cluster.each("writes get no ENOSPC", async (filler) => {
    while (await filler.save()) await filler.think();
  });
  await cluster.until(() => cluster.servers.unsettled);
  const { capacity } = cluster.engine;
  await cluster.finish("the drives are to be measured", capacity.refresh());
  // Log files, and the writes that other servers take at the same moment, may use a part of it.
  const emptied = capacity.report.drives.find(({ freeBytes, reserveBytes }) => freeBytes < reserveBytes / 4);
  if (emptied !== undefined) throw new SafetyViolation("the reserve stays", `server ${emptied.node} has ${emptied.freeBytes} bytes left`);
}

async function awaitSpace(cluster: SmallCluster): Promise<void> {
  await cluster.until(() => {
    // The record of the term takes two blocks.
    const full = cluster.servers.list.find(({ fragmentBytes }) => fragmentBytes > 2 * blockBytes);
    return full === undefined ? null : `server ${full.process.id} has ${full.fragmentBytes} bytes of fragments without any file`;
  });
  await cluster.each("an empty cluster takes no file", async (filler) => {
    while (!(await filler.save())) await filler.think();
  });
}
