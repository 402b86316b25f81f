/**
 * The servers of a cluster, as a mount knows them: it goes to the coordinator, and tries the
 * others when that is lost.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { addressOf, addressText } from "@cfs/rpc";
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

  /** At least one. */
  constructor(told: readonly Address[], clock: Pick<Clock, "after">) {
    this.#clock = clock;
    this.#told = told;
    this.#all = told;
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

  /** Connects to the coordinator, as far as it is known, or to any that is there. */
  async connect(connectTo: (address: Address) => Promise<Connection>): Promise<Connection> {
    const begin = this.#next;
    const first = this.#all.findIndex((address) => addressText(address) === begin);
    const order = [...this.#all.slice(Math.max(0, first)), ...this.#all.slice(0, Math.max(0, first))];
    const attempts: Promise<Connection>[] = [];
    let isOver = false;
    const attempt = async (address: Address): Promise<Connection> => {
      const connection = await connectTo(address);
      if (isOver) return closeSurplus(connection);
      isOver = true;
      this.#next = addressText(address);
      return connection;
    };
    let goOn = (): void => undefined;
    for (const address of order) {
      if (isOver) break;
      const turn = Promise.withResolvers<void>();
      goOn = turn.resolve;
      const cancel = this.#clock.after(headStartMs * (1 + this.#redirectCount), turn.resolve);
      const connecting = attempt(address);
      attempts.push(connecting);
      connecting.then(
        () => goOn(),
        () => turn.resolve(),
      );
      await turn.promise;
      cancel();
    }
    return Promise.any(attempts).catch((reason: unknown) => {
      throw CfsError.from((reason as AggregateError).errors[0]);
    });
  }
}

async function closeSurplus(connection: Connection): Promise<never> {
  connection.onFrames = () => undefined;
  connection.onClosed = () => undefined;
  await connection.close();
  throw new CfsError("INTERRUPTED", "another server has answered first");
}
