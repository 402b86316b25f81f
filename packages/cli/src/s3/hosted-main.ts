/**
 * The process of the S3 gateway that a server runs: an ordinary gateway, with the certificate of
 * the server's user.
 *
 * Invariant: it ends with its server. A kill loses nothing that it has acknowledged.
 */
import { callOn, CfsError, jsonLogger } from "@cfs/core";
import { beginChild, callsOfParent, endAtOnce, endWith } from "@cfs/core/child";
import { startS3Gateway } from "@cfs/s3/gateway";
import type { S3Gateway } from "@cfs/s3/gateway";
import { protocolVersion } from "./hosted-protocol.ts";
import type { GatewayCalls, HostCalls } from "./hosted-protocol.ts";

const beatEveryMs = 10_000;

function fail(reason: unknown): void {
  endWith(reason instanceof CfsError ? reason.text : String(reason instanceof Error ? reason.stack : reason));
}

let gateway: S3Gateway | null = null;
let stopping: Promise<void> | null = null;
const calls: GatewayCalls = {
  async start(config, logLevel) {
    gateway = await startS3Gateway(
      { ...config, isChild: true },
      jsonLogger((line) => void host.log(line).catch(fail), logLevel),
    );
    return gateway.keyCount;
  },
  stop: () => (stopping ??= Promise.resolve(gateway?.[Symbol.asyncDispose]())),
};

beginChild("cfs-s3", process.argv[2] === String(protocolVersion));
process.on("uncaughtException", fail);
// A terminal and systemd signal all processes of the server at once.
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => void calls.stop().then(endAtOnce, fail));
const host: HostCalls = callsOfParent<HostCalls>((name, args) => callOn(calls, name, args));
// A stop that never ends counts as a hang.
setInterval(() => void (stopping === null && host.beat().catch(fail)), beatEveryMs);
