/**
 * libfabric in one process: the providers that work here, and the terms of each connection.
 *
 * A hello has the form of a URL query: `version`, `providers`, `scope` (of shm), `private` and
 * `nonce`. An end without a fabric sends only `why`.
 */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { loadFabric } from "@cfs/native";
import { limits } from "../limits.ts";
import type { StreamConnection } from "../stream-connection.ts";
import type { TransportOptions } from "../transport-choice.ts";
import type { PayloadPool } from "../transport.ts";
import { fabricVersion, markerBytes } from "./control-format.ts";
import { FabricConnection } from "./fabric-connection.ts";
import type { Lane } from "./lane.ts";
import { isHardware, openEndpoint, providers } from "./providers.ts";
import type { Provider } from "./providers.ts";
import { removeLeftOvers, shmPrefix, shmScope } from "./shm-files.ts";

export interface FabricParts {
  readonly clock: Clock;
  readonly random: Pick<Random, "bytes">;
  readonly logger: Logger;
}

/** A hot stream whose peer is authenticated, with the hellos of both ends. */
export interface Meeting {
  readonly stream: StreamConnection;
  readonly pool: PayloadPool;
  readonly isServer: boolean;
  /** The own IP address of the stream. */
  readonly host: string;
  readonly ownHello: string;
  readonly peerHello: string | undefined;
}

const version = String(fabricVersion);

export class Fabric {
  readonly #parts: FabricParts;
  readonly #providers: Provider[] = [];
  readonly #scope: string = "";
  readonly #isNetworkPrivate: boolean;
  readonly #lanes: Set<Lane> = new Set();

  /** Throws if the library is missing, or no provider works. */
  constructor(parts: FabricParts, { transport, provider: only, isNetworkPrivate = false }: TransportOptions) {
    this.#parts = parts;
    this.#isNetworkPrivate = isNetworkPrivate;
    loadFabric();
    const problems: string[] = [];
    for (const provider of providers) {
      if (provider !== (only ?? provider) || (transport !== "fabric" && !isHardware(provider))) continue;
      try {
        const options = { provider, host: "127.0.0.1", name: shmPrefix + this.#nonce(), key: new Uint8Array(0), windowBytes: 0 };
        openEndpoint(options, () => {}).close();
        if (provider === "shm") {
          removeLeftOvers(parts.clock.wallTime().sec);
          this.#scope = hash("sha256", shmScope());
        }
        this.#providers.push(provider);
      } catch (reason) {
        // The library reports ENODATA for a provider that is missing, excluded or without a device.
        problems.push(`${provider}: ${CfsError.from(reason).text.replace(/.*No data available$/, "not available")}`);
      }
    }
    const filter = process.env["FI_PROVIDER"];
    if (filter !== undefined) problems.push(`FI_PROVIDER is "${filter}"`);
    if (this.#providers.length === 0) throw new CfsError("NO_DEVICE", `no provider works (${problems.join("; ")})`);
    parts.logger.info("libfabric is loaded", { providers: this.#providers.join(), isNetworkPrivate });
  }

  #nonce(): string {
    const bytes = Buffer.alloc(16);
    this.#parts.random.bytes(bytes);
    return bytes.toString("hex");
  }

  hello(): Record<string, string> {
    return {
      version,
      providers: this.#providers.join(),
      scope: this.#scope,
      private: String(this.#isNetworkPrivate),
      nonce: this.#nonce(),
    };
  }

  /** Returns the connection, or why the stream stays as it is. */
  join(meeting: Meeting): FabricConnection | string {
    const { ownHello, peerHello, isServer } = meeting;
    const peer = new URLSearchParams(peerHello);
    if (peer.get("version") !== version) return `the peer ${peer.get("why")?.slice(0, limits.reasonLengthMax) ?? "runs another release"}`;
    const offered = peer.get("providers")?.split(",") ?? [];
    const provider = this.#providers.find((name) => offered.includes(name) && (name !== "shm" || peer.get("scope") === this.#scope));
    if (provider === undefined) return `the peer can use no provider of the server (${this.#providers.join(", ")})`;
    const isPrivate = this.#isNetworkPrivate && peer.get("private") === "true";
    // No end can choose this value, because the nonce of the other one is a part of it.
    const secret = hash("sha256", (isServer ? [peerHello, ownHello] : [ownHello, peerHello]).join("\n"), "buffer");
    return new FabricConnection({
      ...this.#parts,
      ...meeting,
      lanes: this.#lanes,
      provider,
      isEncrypted: provider !== "shm" && !isPrivate,
      marker: secret.subarray(0, markerBytes),
      secret: secret.toString("hex", markerBytes),
    });
  }
}
