/** The flags by which `cfs mount` and `cfs server` choose how large payloads travel. */
import { oneOf } from "@cfs/core";
import { type TransportMode, transportModes } from "@cfs/rpc";
import type { Command } from "commander";
import { flag } from "./parse.ts";

export interface TransportFlags {
  readonly transport?: TransportMode | undefined;
  readonly privateNetwork?: true | undefined;
}

export const parseTransport: (text: string) => TransportMode = oneOf(transportModes, "a transport");

export function withTransportFlags(command: Command): Command {
  return command
    .option(
      "--transport <mode>",
      "auto: RDMA where both ends have a device; fabric: libfabric also without one; tcp: never (default: CFS_TRANSPORT, else auto)",
      flag(parseTransport),
    )
    .option("--private-network", "send file data over RDMA without encryption, if the other end has this flag too");
}
