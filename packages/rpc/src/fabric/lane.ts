/**
 * One end of a lane: the pair of endpoints that carries payloads in one direction of one
 * connection.
 *
 * Each end has a thread for the provider and the bytes. The event loop keeps order and credits.
 */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { FabricEndpoint } from "@cfs/native";
import { limits } from "../limits.ts";
import type { Frame } from "../transport.ts";
import type { ControlKind } from "./control-format.ts";
import type { FabricParts, Meeting } from "./fabric.ts";
import { openEndpoint } from "./providers.ts";
import type { Provider } from "./providers.ts";
import { removeShmFile, shmAddress, shmPrefix } from "./shm-files.ts";

/** What both ends of a connection have agreed on, with the parts of this end. */
export interface Terms extends FabricParts, Pick<Meeting, "stream" | "pool" | "isServer" | "host"> {
  /** The open lanes of the process. */
  readonly lanes: Set<Lane>;
  readonly provider: Provider;
  readonly isEncrypted: boolean;
  readonly marker: Uint8Array;
  readonly secret: string;
}

/** The way to the other end. Neither call throws, or calls back before it returns. */
export interface Outlet {
  send(frame: Frame, onSent?: () => void): void;
  control(kind: ControlKind, number?: number, body?: Uint8Array): void;
}

export interface LaneOptions {
  readonly number: number;
  readonly isSource: boolean;
  readonly key: Uint8Array;
}

export function reasonText(reason: unknown): string {
  return CfsError.from(reason).text.slice(0, limits.reasonLengthMax);
}

export class Lane {
  readonly number: number;
  readonly endpoint: FabricEndpoint;
  /** The probe has arrived. */
  isReady = false;
  readonly #terms: Terms;
  readonly #peerName: string;

  constructor(terms: Terms, { number, isSource, key }: LaneOptions, onNews: () => void) {
    const { lanes, provider, host, secret, isServer } = terms;
    if (lanes.size >= limits.lanesMax) throw new CfsError("AGAIN", `the process has ${lanes.size} lanes already`);
    // Every user can list the names, so one must not tell the next.
    const nameOf = (...role: boolean[]): string => shmPrefix + hash("sha256", [secret, number, ...role].join()).slice(0, 32);
    this.number = number;
    this.#terms = terms;
    this.#peerName = nameOf(!isServer, !isSource);
    const windowBytes = isSource ? limits.laneWindowBytes : 0;
    this.endpoint = openEndpoint({ provider, host, name: nameOf(isServer, isSource), key, windowBytes }, onNews);
    lanes.add(this);
  }

  connect(address: Uint8Array): void {
    if (this.#terms.provider !== "shm") return this.endpoint.connect(address);
    this.endpoint.connect(shmAddress(this.#peerName));
    removeShmFile(this.#peerName);
  }

  /** Afterwards neither the thread nor the provider uses a buffer of this lane. */
  close(): void {
    this.endpoint.close();
    this.#terms.lanes.delete(this);
    if (this.#terms.provider === "shm") removeShmFile(this.#peerName);
  }
}
