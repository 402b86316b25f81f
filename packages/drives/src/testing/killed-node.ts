/**
 * The process that node-kill.test.ts kills: lends one drive until then.
 *
 * Says "listening PORT".   Arguments: directory of the drive, port or 0
 */
import { writeSync } from "node:fs";
import { CfsError, jsonLogger, systemClock } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { NetworkTransport } from "@cfs/rpc";
import { NodeContainers, RingIo } from "@cfs/storage";
import { DriveService } from "../service/drive-service.ts";
import { FragmentInbox } from "../service/fragment-inbox.ts";
import { payloadPool } from "../service/payload-pool.ts";
import { clusterId, driveIds } from "./node-bed.ts";

const [, , directory = "", port = "0"] = process.argv;
const clock = systemClock();
const io = await RingIo.open({ poolBytes: 32 << 20 });
const containers = new NodeContainers(io);
await containers.open(driveIds[0] ?? "", directory);
const pool = payloadPool(io.pool);
const service = new DriveService({
  clusterId,
  containers,
  inbox: new FragmentInbox({ pool: io.pool, clock, clusterId }),
  space: { measure: async () => [] },
  readPayload: () => Promise.reject(new CfsError("NOT_FOUND", "there is no log")),
  pool: io.pool,
  release: pool.release,
  crc32c,
  logger: jsonLogger((line) => void writeSync(2, `${line}\n`), "error"),
  onDriveFailed: (_driveId, error) => void writeSync(2, `${error.message}\n`),
});
const { address } = await new NetworkTransport({ clock, pool }).listen({ host: "127.0.0.1", port: Number(port) }, (connection) =>
  service.accept(connection),
);
writeSync(1, `listening ${address.port}\n`);
