/** The providers of libfabric that cfs uses, and how an endpoint of each gets its address. */
import { FabricEndpoint } from "@cfs/native";
import { CfsError } from "@cfs/core";
import { isLoopback } from "@cfs/trust";
import { checkSharedSpace } from "./shm-files.ts";

/** The best one comes first. */
export const providers = ["efa", "verbs", "shm", "tcp"] as const;
export type Provider = (typeof providers)[number];

export function isHardware(provider: Provider): boolean {
  return provider === "efa" || provider === "verbs";
}

export interface EndpointOptions {
  readonly provider: Provider;
  /** The own address of the control connection. */
  readonly host: string;
  /** The name of the file that shm creates. */
  readonly name: string;
  readonly key: Uint8Array;
  readonly windowBytes: number;
}

export function openEndpoint({ provider, host, name, key, windowBytes }: EndpointOptions, onNews: () => void): FabricEndpoint {
  const open = (provider: string, node: string): FabricEndpoint => new FabricEndpoint({ provider, node, key, windowBytes }, onNews);
  switch (provider) {
    case "efa":
      return open("efa", "");
    case "shm":
      checkSharedSpace();
      return open("shm", `fi_ns://${name}`);
    case "tcp":
      return open("tcp;ofi_rxm", host);
    case "verbs":
      try {
        return open("verbs;ofi_rxm", isLoopback(host) ? "" : host);
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        // The control connection uses another network than the RDMA device.
        return open("verbs;ofi_rxm", "");
      }
  }
}
