/**
 * What `--transport` means for one process, and what each of its connections has got.
 *
 * Both ends of a hot stream send a hello in a header. If they have a provider in common, large
 * payloads move by libfabric (docs/internals/fabric.md). Otherwise the stream stays as it is.
 * Invariant: a process that uses no fabric loads neither the library nor the folder fabric/.
 */
import { existsSync, readdirSync } from "node:fs";
import { CfsError } from "@cfs/core";
import type { Fabric, FabricParts, Meeting } from "./fabric/fabric.ts";
import type { Provider } from "./fabric/providers.ts";
import { openKernelTls } from "./kernel-tls.ts";
import type { KernelTls } from "./kernel-tls.ts";
import type { Connection, StreamService } from "./transport.ts";

export const transportModes = ["auto", "fabric", "tcp"] as const;
export type TransportMode = (typeof transportModes)[number];

export interface TransportOptions {
  /**
   * "auto" uses RDMA devices only, "fabric" also shm and tcp. Default: CFS_TRANSPORT, else "auto".
   */
  readonly transport?: TransportMode | undefined;
  /** Payloads travel in clear if both ends say so. Default false. */
  readonly isNetworkPrivate?: boolean | undefined;
  /** Only this provider is used. Default: the best one that both ends have. */
  readonly provider?: Provider | undefined;
}

/** How a connection moves its large payloads. */
export interface TransportUse {
  /** "tcp", "local", or "fabric" with the provider. */
  readonly transport: string;
  readonly why: string;
  /** What has moved by libfabric, in both directions. */
  readonly fabricBytes: number;
}

export interface ConnectionReport extends TransportUse {
  readonly peer: string;
  readonly service: string;
}

export interface Joined {
  readonly connection: Connection;
  readonly use: () => TransportUse;
}

export const helloHeader = "cfs-fabric";
const devicesPath = "/sys/class/infiniband";

function defaultMode(): TransportMode {
  const text = process.env["CFS_TRANSPORT"]?.trim().toLowerCase() || "auto";
  const mode = transportModes.find((name) => name === text);
  if (mode === undefined) throw new CfsError("INVALID", `CFS_TRANSPORT is "${text}"; set it to one of ${transportModes.join(", ")}`);
  return mode;
}

export class TransportChoice {
  /** The operator asks for libfabric, so connections skip the local stream. */
  readonly isForced: boolean;
  /** Null: connections encrypt in user space. */
  readonly kernelTls: KernelTls | null;
  /** The open connections that this process has accepted. Its server keeps the list. */
  readonly accepted: Map<Connection, Joined & { readonly service: StreamService }> = new Map();
  /** A text says why there is none. It follows the words "the server" or "the peer". */
  readonly #fabric: Fabric | string;

  constructor(fabric: Fabric | string = "runs with --transport tcp", isForced = false, kernelTls: KernelTls | null = null) {
    this.#fabric = fabric;
    this.isForced = isForced;
    this.kernelTls = kernelTls;
  }

  /** It can block for a part of a second, so call it before the process serves anything. */
  static async open(parts: FabricParts, options: TransportOptions): Promise<TransportChoice> {
    const { transport = defaultMode() } = options;
    const kernelTls = openKernelTls(parts.logger);
    if (transport === "tcp") return new TransportChoice(undefined, false, kernelTls);
    const hasDevice = existsSync(devicesPath) && readdirSync(devicesPath).length > 0;
    if (transport === "auto" && !hasDevice) return new TransportChoice("has no RDMA device", false, kernelTls);
    const { Fabric } = await import("./fabric/fabric.ts");
    try {
      return new TransportChoice(new Fabric(parts, { ...options, transport }), transport === "fabric", kernelTls);
    } catch (cause) {
      const why = `cannot use libfabric: ${CfsError.from(cause).text}`;
      const next = "install libfabric (Debian: libfabric1) and check it with fi_info, or use --transport tcp";
      if (transport === "fabric") throw new CfsError("NO_DEVICE", `this machine ${why}`, { cause, details: { next } });
      parts.logger.warn("this machine has an RDMA device, but connections use TCP", { reason: why, next });
      return new TransportChoice(why, false, kernelTls);
    }
  }

  /** The value of the header for one new connection. */
  hello(): string {
    return new URLSearchParams(typeof this.#fabric === "string" ? { why: this.#fabric } : this.#fabric.hello()).toString();
  }

  /** Both ends come to the same result. */
  join(meeting: Meeting): Joined {
    const joined = typeof this.#fabric === "string" ? `the server ${this.#fabric}` : this.#fabric.join(meeting);
    if (typeof joined !== "string") return { connection: joined, use: () => joined.use };
    return { connection: meeting.stream, use: () => ({ transport: "tcp", why: joined, fabricBytes: 0 }) };
  }

  get reports(): ConnectionReport[] {
    return [...this.accepted.values()].map(({ connection, service, use }) => ({ peer: connection.peer, service, ...use() }));
  }
}
