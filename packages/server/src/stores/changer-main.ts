/**
 * The process of one change to a volume or a bucket. It runs the code of `cfs volume` and of the S3
 * gateway as an ordinary client, so their rules and locks hold.
 *
 * Invariant: it ends with its server, with its session, and at its first defect.
 */
import type { ConnectedVfs } from "@cfs/client";
import { callOn, CfsError, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { beginChild, callsOfParent } from "@cfs/core/child";
import type { Volumes } from "@cfs/volumes";
import { connectOwnClient, endAtFirstDefect, fail } from "../files/own-client.ts";
import { protocolVersion } from "./changer-protocol.ts";
import type { ChangerCalls, HostCalls, Order, VolumeOrder } from "./changer-protocol.ts";

type Vfs = ConnectedVfs["vfs"];

const beatEveryMs = 10_000;
const parts = { clock: systemClock(), random: systemRandom(), logger: silentLogger };

/** Root of a tenant can write any path into the record of a volume, and none may lead out. */
function confinedTo(vfs: Vfs, root: InodeNumber): Vfs {
  const lookup: Vfs["lookup"] = (parent, name, ...rest) => {
    if (name === "..") throw new CfsError("CORRUPT", "the record of this volume names a file outside of the volumes");
    return vfs.lookup(parent, name, ...rest);
  };
  return new Proxy(vfs, {
    get(_, name) {
      const value: unknown = name === "root" ? root : name === "lookup" ? lookup : Reflect.get(vfs, name);
      return typeof value === "function" ? (value.bind(vfs) as unknown) : value;
    },
  });
}

function changeVolume(volumes: Volumes, order: VolumeOrder): Promise<unknown> {
  switch (order.verb) {
    case "create":
    case "resize":
      return volumes[order.verb](order.name, order.sizeBytes);
    case "snapshot":
    case "rollback":
      return volumes[order.verb](order.name, order.snapshot);
    case "clone":
      return volumes.clone(order.source, order.name);
    case "delete":
      return volumes.delete(order.name, order.withSnapshots);
  }
}

async function carryOut({ vfs, remote }: ConnectedVfs, order: Order): Promise<void> {
  const { top, tenant } = order;
  if ("bucket" in order) return (await import("@cfs/s3/admin")).changeBucket({ ...parts, vfs, top, tenant }, order.bucket);
  const library = await import("@cfs/volumes");
  const own = { ...parts, vfs: confinedTo(vfs, top), checkLeases: () => remote.checkLeases() };
  const backend = await library.ClusterBackend.open(own, tenant === "" ? "the cluster" : `the tenant ${tenant}`);
  try {
    await changeVolume(new library.Volumes({ ...parts, backend }), order.volume);
  } finally {
    await backend.close();
  }
}

/** The server ends this session after the process. It would not know of a second one. */
function onlySession(session: ClientId): () => ClientId {
  let isUsed = false;
  return () => {
    if (isUsed) fail("it has lost its session");
    isUsed = true;
    return session;
  };
}

const changer: ChangerCalls = {
  async run(order, session) {
    let entrance = await host.entrance();
    setInterval(() => void host.entrance().then((newer) => (entrance = newer), fail), beatEveryMs);
    const connected = await connectOwnClient(
      `change of a ${"bucket" in order ? "bucket" : "volume"}`,
      () => entrance,
      onlySession(session),
    );
    try {
      await carryOut(connected, order);
    } finally {
      // A change is durable already, and the first error explains the later ones.
      await Promise.allSettled([connected.vfs.syncAll()]);
      await Promise.allSettled([connected.close()]);
    }
  },
};

beginChild("cfs-changer", process.argv[2] === String(protocolVersion));
endAtFirstDefect();
const host: HostCalls = callsOfParent<HostCalls>((name, args) => callOn(changer, name, args));
