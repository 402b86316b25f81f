/**
 * The running gateways of a cluster that take part in pNFS.
 *
 * Each one keeps a lock on a file with its offer. The cluster frees that lock when the gateway has
 * been silent for 3 s, and whoever sees that deletes the file. So no clock and no heartbeat is
 * needed. A gateway that misses its own file or lock makes a new one, under a new name.
 */
import { randomBytes } from "node:crypto";
import { Periodic, unless } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { ClusterFile } from "../store/cluster-files.ts";
import { exclusiveLock } from "./meeting-place.ts";
import type { MeetingPlace } from "./meeting-place.ts";
import { decodeOffer, encodeOffer, offerBytesMax } from "../v4/gateway-offer.ts";
import type { Offer } from "../v4/gateway-offer.ts";

export interface RosterParts {
  readonly place: MeetingPlace;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Gets all offers after each round, by a name that is new after each start of a gateway. */
  readonly onOffers: (offers: ReadonlyMap<string, Offer>) => void;
}

const folder = "pnfs";
const gatewaysMax = 64;

export class Roster {
  readonly #parts: RosterParts;
  readonly #offer: Offer;
  readonly #rounds: Periodic;
  readonly #bytes = Buffer.alloc(offerBytesMax);
  #own: { readonly path: string; readonly file: ClusterFile; lossCount: number | null } | null = null;

  constructor(parts: RosterParts, offer: Offer) {
    this.#parts = parts;
    this.#offer = offer;
    this.#rounds = new Periodic(parts, { intervalMs: 2000, failure: "the search for other gateways failed" }, () => this.#round());
    this.#rounds.start(0);
  }

  async #round(): Promise<void> {
    const { files } = this.#parts.place;
    const paths = await files.namesIn(folder);
    const offers = new Map<string, Offer>();
    for (const path of paths.filter((one) => one !== this.#own?.path).slice(0, gatewaysMax - 1)) {
      const offer = await unless(["NOT_FOUND", "STALE_HANDLE"], () => this.#read(path));
      if (offer !== null) offers.set(path, offer);
    }
    this.#parts.onOffers(offers.set("own", this.#offer));
    if (this.#own?.lossCount !== files.lockLossCount || !paths.includes(this.#own.path)) await this.#publish();
  }

  async #read(path: string): Promise<Offer | null> {
    const { files, remote } = this.#parts.place;
    await using file = await files.open(path, "read");
    if ((await remote.testLock(exclusiveLock("whole", file.ino))) !== null)
      return decodeOffer(this.#bytes.subarray(0, await files.readInto(file, 0, this.#bytes)));
    await files.delete(path);
    return null;
  }

  async #publish(): Promise<void> {
    const { files } = this.#parts.place;
    await this.#withdraw();
    const [path, { lockLossCount }] = [`${folder}/${randomBytes(8).toString("hex")}`, files];
    const file = await files.open(path, "create");
    this.#own = { path, file, lossCount: null };
    await files.vfs.lock(file.handle, exclusiveLock("whole", file.ino), false);
    await files.writeDurably(file, 0, [encodeOffer(this.#offer)]);
    this.#own.lossCount = lockLossCount;
  }

  async #withdraw(): Promise<void> {
    const own = this.#own;
    this.#own = null;
    if (own === null) return;
    await own.file[Symbol.asyncDispose]();
    await this.#parts.place.files.delete(own.path);
  }

  async close(): Promise<void> {
    await this.#rounds.close();
    await this.#withdraw();
  }
}
