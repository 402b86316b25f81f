/**
 * The servers of a cluster, as a mount knows them: it goes to the coordinator, and tries the
 * others when that is lost.
 */
import { CfsError, formatAddress } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { addressOf, discardConnection, firstToConnect } from "@cfs/rpc";
import type { Address, Connection } from "@cfs/rpc";

/** A majority has elected a coordinator, so the cluster serves, or is about to. */
export const electedText = "the mount waits for the coordinator";

/**
 * A server answers so that does not serve; `serving` is the one that does, empty where nobody is
 * known.
 */
export function servedElsewhere(serving: string): CfsError {
  return new CfsError("AGAIN", serving === "" ? "no server serves this file system at the moment" : `${electedText} ${serving}`);
}

/** A server that has not answered for so long does not hold up the attempt at the next one. */
const headStartMs = 250;
/** A coordinator that is cut off takes connections, and knows no successor. */
const vainAttemptsMax = 3;

function byText(addresses: readonly Address[]): Map<string, Address> {
  return new Map(addresses.map((address) => [formatAddress(address), address]));
}

export class ServerAddresses {
  /** As the mount was told, and what servers have said since. */
  readonly #told: readonly Address[];
  readonly #clock: Pick<Clock, "after">;
  #all: Map<string, Address>;
  /** The last list of a server. */
  #listed: string | null = null;
  /** The one to try first. */
  #next: string;
  /** Each redirect in a row extends the head start, or a distant server could never be reached. */
  #redirectCount = 0;
  /** The connections in a row to one server that have brought no welcome. */
  #vain = { address: "", count: 0 };

  /** `told`: at least one. `remembered`: they are tried until a server says where all are. */
  constructor(told: readonly Address[], clock: Pick<Clock, "after">, remembered: readonly Address[] = []) {
    this.#clock = clock;
    this.#told = told;
    this.#all = byText([...told, ...remembered]);
    this.#next = told.map(formatAddress)[0] ?? "";
  }

  /** A server says who serves, empty where it does not know, and where all are. */
  learn(serving: string, all: readonly string[], isWelcomed = false): void {
    // During a fail-over the same long list comes with each attempt.
    const listed = all.join();
    if (listed !== this.#listed) [this.#listed, this.#all] = [listed, byText([...all.map(addressOf), ...this.#told])];
    if (serving !== "") this.#all.set(serving, addressOf(serving));
    if (isWelcomed) this.#vain.count = 0;
    // A coordinator names itself while it begins an epoch.
    this.#redirectCount = isWelcomed || serving === "" || serving === this.#next ? 0 : this.#redirectCount + 1;
    this.#next = serving === "" ? this.#after(this.#next) : serving;
  }

  /** They are tried too, until a server says where all are. */
  remember(addresses: readonly Address[]): void {
    this.#all = byText([...this.#all.values(), ...addresses]);
    this.#listed = null;
  }

  #after(text: string): string {
    const { all } = this;
    return all[(all.indexOf(text) + 1) % all.length] ?? text;
  }

  /** HOST:PORT of each. */
  get all(): readonly string[] {
    return [...this.#all.keys()];
  }

  /** Connects to the coordinator, as far as it is known, or to any that is there. */
  async connect(connectTo: (address: Address) => Promise<Connection>): Promise<Connection> {
    if (this.#next === this.#vain.address && this.#vain.count >= vainAttemptsMax) this.#next = this.#after(this.#next);
    const [all, first] = [[...this.#all.values()], Math.max(0, this.all.indexOf(this.#next))];
    const { address, connection } = await firstToConnect(this.#clock, {
      ways: [...all.slice(first), ...all.slice(0, first)],
      headStartMs: headStartMs * (1 + this.#redirectCount),
      connect: async (way) => ({ address: way, connection: await connectTo(way) }),
      discard: (surplus) => discardConnection(surplus.connection),
    });
    this.#next = formatAddress(address);
    this.#vain = { address: this.#next, count: this.#next === this.#vain.address ? this.#vain.count + 1 : 1 };
    return connection;
  }
}
