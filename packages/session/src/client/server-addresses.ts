/**
 * The servers of a cluster, as a mount knows them: it goes to the coordinator, and tries the
 * others when that is lost.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { addressOf, addressText, discardConnection, firstToConnect } from "@cfs/rpc";
import type { Address, Connection } from "@cfs/rpc";

/**
 * A server answers so that does not serve; `serving` is the one that does, empty where nobody is
 * known.
 */
export function servedElsewhere(serving: string): CfsError {
  return new CfsError(
    "AGAIN",
    serving === "" ? "no server serves this file system at the moment" : `the mount waits for the coordinator ${serving}`,
  );
}

/** A server that has not answered for so long does not hold up the attempt at the next one. */
const headStartMs = 250;

export class ServerAddresses {
  /** As the mount was told, and what servers have said since. */
  readonly #told: readonly Address[];
  readonly #clock: Pick<Clock, "after">;
  #all: readonly Address[];
  /** The one to try first. */
  #next: string;
  /** Each redirect in a row extends the head start, or a distant server could never be reached. */
  #redirectCount = 0;

  /** `told`: at least one. `remembered`: they are tried until a server says where all are. */
  constructor(told: readonly Address[], clock: Pick<Clock, "after">, remembered: readonly Address[] = []) {
    this.#clock = clock;
    this.#told = told;
    this.#all = [...new Map([...told, ...remembered].map((address) => [addressText(address), address])).values()];
    this.#next = told.map(addressText)[0] ?? "";
  }

  /** A server says who serves, empty where it does not know, and where all are. */
  learn(serving: string, all: readonly string[]): void {
    const known = new Map([...all.map(addressOf), ...this.#told].map((address) => [addressText(address), address]));
    if (serving !== "") known.set(serving, addressOf(serving));
    this.#all = [...known.values()];
    // A coordinator names itself while it begins an epoch.
    this.#redirectCount = serving === "" || serving === this.#next ? 0 : this.#redirectCount + 1;
    this.#next = serving === "" ? this.#after(this.#next) : serving;
  }

  #after(text: string): string {
    const at = this.#all.findIndex((address) => addressText(address) === text);
    const next = this.#all[(at + 1) % this.#all.length];
    return next === undefined ? text : addressText(next);
  }

  /** HOST:PORT of each. */
  get all(): readonly string[] {
    return this.#all.map(addressText);
  }

  /** Connects to the coordinator, as far as it is known, or to any that is there. */
  async connect(connectTo: (address: Address) => Promise<Connection>): Promise<Connection> {
    const first = Math.max(0, this.all.indexOf(this.#next));
    const { address, connection } = await firstToConnect(this.#clock, {
      ways: [...this.#all.slice(first), ...this.#all.slice(0, first)],
      headStartMs: headStartMs * (1 + this.#redirectCount),
      connect: async (way) => ({ address: way, connection: await connectTo(way) }),
      discard: (surplus) => discardConnection(surplus.connection),
    });
    this.#next = addressText(address);
    return connection;
  }
}
