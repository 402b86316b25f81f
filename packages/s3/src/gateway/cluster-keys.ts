/** Asks the servers for the access keys, on one connection that lasts while it works. */
import { adminService } from "@cfs/api";
import type { KeyFetchReply } from "@cfs/api";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { UnaryClient } from "@cfs/rpc";
import type { KeySource } from "./key-list.ts";

/** A later answer would be too old soon after its arrival. */
const timeoutMs = 3_000;

export class ClusterKeys implements KeySource {
  readonly #ways: ConnectedVfs["ways"];
  readonly #closing: AbortController = new AbortController();
  #client: UnaryClient | null = null;
  #turn = 0;

  constructor(ways: ConnectedVfs["ways"]) {
    this.#ways = ways;
  }

  get serverCount(): number {
    return this.#ways.servers.all.length;
  }

  async fetch(version: string): Promise<KeyFetchReply> {
    const { signal } = this.#closing;
    this.#client ??= await this.#ways.openCalls(signal, this.#turn);
    return this.#client.call(adminService.keyFetch, { version, knowsRules: true, knowsNamedKeys: true }, { timeoutMs, signal });
  }

  async turn(): Promise<void> {
    const client = this.#client;
    [this.#client, this.#turn] = [null, this.#turn + 1];
    await client?.close();
  }

  /** Ends the call that is under way. */
  close(): Promise<void> {
    this.#closing.abort(new CfsError("UNREACHABLE", "the gateway stops"));
    return this.turn();
  }
}
