/**
 * The process that reads and writes files for the browsers of one server. It is an ordinary client
 * with the code of the S3 gateway, so leases, quotas, retention and the rules of buckets hold.
 *
 * Invariant: it ends with its server, and at its first defect.
 */
import { callOn, silentLogger, SteadyClock, systemClock, systemRandom } from "@cfs/core";
import { beginChild, callsOfParent } from "@cfs/core/child";
import { FileMover } from "@cfs/s3/admin";
import { connectOwnClient, endAtFirstDefect, fail } from "../files/own-client.ts";
import type { Entrance } from "../files/restorer-protocol.ts";
import { protocolVersion } from "./courier-protocol.ts";
import type { CourierCalls, HostCalls } from "./courier-protocol.ts";

const beatEveryMs = 10_000;

async function connect(): Promise<CourierCalls> {
  let entrance: Entrance = await host.entrance();
  setInterval(() => void host.entrance().then((newer) => (entrance = newer), fail), beatEveryMs);
  const connected = await connectOwnClient("files of the dashboard", () => entrance);
  const { vfs, remote } = connected;
  // A person repeats an upload that has failed, so none may arrive later by itself.
  vfs.conflicts.isRepeated = () => true;
  const clock = remote.time.bounded(new SteadyClock(systemClock()));
  const { snapshotOptions } = connected;
  const mover = new FileMover({ vfs, remote, snapshotOptions, clock, random: systemRandom(), logger: silentLogger });
  /** The process may have stood still meanwhile for longer than its leases last. */
  const thenLeases = <Result>(wait: Promise<Result>): Promise<Result> => wait.finally(() => remote.checkLeases());
  return {
    async move(id, { place, upload }) {
      remote.checkLeases();
      if (upload !== null) return mover.upload(place, { ...upload, take: () => thenLeases(host.take(id)) });
      return mover.download(place, {
        begin: (sizeBytes) => thenLeases(host.begin(id, sizeBytes)),
        write: (bytes) => thenLeases(host.write(id, bytes)),
      });
    },
    close: () => mover.close().then(() => connected.close()),
  };
}

beginChild("cfs-courier", process.argv[2] === String(protocolVersion));
endAtFirstDefect();
const host: HostCalls = callsOfParent<HostCalls>(async (name, args) => callOn(await courier, name, args));
const courier: Promise<CourierCalls> = connect();
courier.catch(fail);
