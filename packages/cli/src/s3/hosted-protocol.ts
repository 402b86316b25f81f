/** The calls between a server and the process of its S3 gateway. */
import type { LogLevel } from "@cfs/core";
import type { S3GatewayConfig } from "@cfs/s3/gateway";

/** Raise it with each change here or in `S3GatewayConfig`. */
export const protocolVersion: number = 1;

export interface GatewayCalls {
  /** Returns the number of access keys. The first key comes this way, so that `ps` shows none. */
  start(config: S3GatewayConfig, logLevel: LogLevel): Promise<number>;
  /** Lets running requests finish. */
  stop(): Promise<void>;
}

export interface HostCalls {
  log(line: string): Promise<void>;
  /** Shows that the process does not hang. */
  beat(): Promise<void>;
}
