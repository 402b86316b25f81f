/** Tries several ways to connect, so that one without an answer does not hold up the others. */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Connection } from "./transport.ts";

export interface Race<Way, Result> {
  /** At least one, the best first. */
  readonly ways: readonly Way[];
  /** The next way is tried after this time, or when the last one has failed. */
  readonly headStartMs: number;
  /** The signal aborts when another way has won. */
  readonly connect: (way: Way, signal: AbortSignal) => Promise<Result>;
  /** Closes what has come too late. */
  readonly discard: (surplus: Result) => Promise<void>;
}

/** If all ways fail, it throws the failure of the first one, unless another one is final. */
export async function firstToConnect<Way, Result>(clock: Pick<Clock, "after">, race: Race<Way, Result>): Promise<Result> {
  const won = new AbortController();
  const attempt = async (way: Way): Promise<Result> => {
    const result = await race.connect(way, won.signal);
    if (won.signal.aborted) await race.discard(result);
    won.signal.throwIfAborted();
    won.abort(new CfsError("INTERRUPTED", "another server has answered first"));
    return result;
  };
  const attempts: Promise<Result>[] = [];
  let goOn = (): void => undefined;
  for (const way of race.ways) {
    if (won.signal.aborted) break;
    const turn = Promise.withResolvers<void>();
    goOn = turn.resolve;
    const cancel = clock.after(race.headStartMs, turn.resolve);
    const connecting = attempt(way);
    attempts.push(connecting);
    connecting.then(
      () => goOn(),
      () => turn.resolve(),
    );
    await turn.promise;
    cancel();
  }
  return Promise.any(attempts).catch((all: unknown) => {
    const errors: readonly unknown[] = (all as AggregateError).errors;
    throw errors.find((reason) => reason instanceof CfsError && reason.code === "KEY_REVOKED") ?? errors[0];
  });
}

/** Closes a connection that has no owner. */
export function discardConnection(connection: Connection): Promise<void> {
  connection.onFrames = () => undefined;
  connection.onClosed = () => undefined;
  return connection.close();
}
