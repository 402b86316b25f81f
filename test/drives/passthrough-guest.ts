/** Runs in the guest of passthrough.test.ts: writes a file through a lane, as a server would. */
import { closeSync, constants, openSync, readFileSync } from "node:fs";
import { openDeviceLane, openRing, ringFlagDirect, ringOperation } from "@cfs/native";

const [device = "", source = ""] = process.argv.slice(2);
const bytes = readFileSync(source);
const fd = openSync(device, constants.O_RDWR | constants.O_DIRECT | constants.O_EXCL);
const lane = await openDeviceLane(fd, 1, true);
const ring = openRing({ engine: "io_uring", slots: 1, poolBytes: bytes.length, submissionWords: 9, threadCount: 0 }, () => {
  const { passthroughProblem, streamsProblem } = lane;
  console.log(JSON.stringify({ result: ring.completions[1], passthroughProblem, streamsProblem }));
  lane.forget();
  closeSync(lane.fd);
  ring.close();
});
new Uint8Array(ring.memory).set(bytes);
ring.submissions.set([0, ringOperation.write, lane.fd, 0, bytes.length, ringFlagDirect, 1, 0, bytes.length]);
ring.submit(9, null);
