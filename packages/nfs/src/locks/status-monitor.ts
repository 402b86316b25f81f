/**
 * NSM, by which NFSv3 machines report their restarts to each other (X/Open XNFS, chapter 11).
 *
 * A client that restarts loses its locks. When the gateway restarts, it notifies the clients that
 * had locks, and they reclaim them.
 */
import { RecentMap } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Call, Peer, Program } from "../rpc/dispatcher.ts";
import { programs } from "../rpc/message-format.ts";
import { RpcClient } from "../rpc/rpc-client.ts";
import { XdrWriter } from "../rpc/xdr-format.ts";
import type { ShareTable } from "../shares/share-table.ts";
import type { LockRegistry } from "./lock-registry.ts";

export interface NlmClient {
  readonly address: string;
  readonly localAddress: string | null;
  readonly name: string;
}

export const hostBytesMax = 1024;
const notify = 6;

/** The name of a client in the registry. */
export function isNlmClientAt(key: string, { address }: Peer): boolean {
  return key.startsWith(`nlm ${address} `);
}

export function nlmClientKey({ address, localAddress }: Peer, name: string): string {
  return `nlm ${address} ${localAddress ?? "-"} ${name}`;
}

export function nlmClientOf(key: string): NlmClient | null {
  const [protocol, address = "", localAddress = "-", ...name] = key.split(" ");
  return protocol === "nlm" ? { address, localAddress: localAddress === "-" ? null : localAddress, name: name.join(" ") } : null;
}

export class StatusMonitor implements Program {
  readonly name: string = "nsm";
  readonly number: number = programs.nsm;
  readonly version: number = 1;
  readonly allowsUdp: boolean = true;
  /** MON and UNMON come from the kernel of this machine, if it mounts a share itself. */
  readonly procedures: Program["procedures"] = {
    1: { name: "STAT", run: ({ reply }) => this.#report(reply.u32(0)) },
    2: { name: "MON", run: ({ reply }) => this.#report(reply.u32(0)) },
    3: { name: "UNMON", run: ({ reply }) => this.#report(reply) },
    4: { name: "UNMON_ALL", run: ({ reply }) => this.#report(reply) },
    [notify]: { name: "NOTIFY", run: (call) => this.restarted(call) },
  };
  /** The state number that each client sent with its last lock. */
  readonly states: RecentMap<string, number> = new RecentMap(16_384);
  readonly #locks: LockRegistry;
  readonly #shares: Pick<ShareTable, "allowsLocks">;
  readonly #logger: Logger;
  /** An odd number that rises with every start. */
  readonly #state: number;
  readonly #notified = new Set<string>();

  constructor(locks: LockRegistry, shares: Pick<ShareTable, "allowsLocks">, logger: Logger, startCount: number) {
    this.#shares = shares;
    this.#locks = locks;
    this.#logger = logger;
    this.#state = 2 * startCount + 1;
  }

  #report(reply: XdrWriter): string {
    reply.u32(this.#state);
    return "OK";
  }

  /** A machine can report only its own restart. It may add or leave out its domain. */
  async restarted(call: Call): Promise<string> {
    const { args, peer } = call;
    if (!this.#shares.allowsLocks(call)) return "ACCES";
    const [name, state] = [args.string(hostBytesMax), args.u32()];
    for (const key of this.#locks.clients) {
      const client = nlmClientOf(key);
      if (client?.address !== peer.address || this.states.get(key) === state) continue;
      if (name !== peer.address && client.name.split(".")[0] !== name.split(".")[0]) continue;
      this.#logger.info("a client has restarted; releasing its locks", { client: peer.address });
      this.#locks.lost.forget(key);
      await this.#locks.drop(key);
      await this.#locks.updateRecords();
    }
    return "OK";
  }

  /** Notifies the clients that do not know of the restart yet. */
  async notifyClients(): Promise<void> {
    const { grace, lost } = this.#locks;
    await Promise.all(
      [...new Set([...grace.awaited, ...lost.takeCallers()])].filter((key) => !this.#notified.has(key)).map((key) => this.#notify(key)),
    );
  }

  async #notify(key: string): Promise<void> {
    const client = nlmClientOf(key);
    if (client === null) return;
    try {
      using monitor = await RpcClient.connectTo(client.address, client.localAddress, programs.nsm, 1);
      await monitor.call(programs.nsm, 1, notify, new XdrWriter().string(monitor.localAddress).u32(this.#state));
      this.#notified.add(key);
      this.#locks.lost.heard(key);
    } catch (reason) {
      this.#logger.warn("a client with locks cannot be notified of the restart", { client: client.address, reason: String(reason) });
    }
  }
}
