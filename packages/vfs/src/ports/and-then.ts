/** Goes on with a result at once if it is there, so that an answer from memory needs no promise. */
import type { Awaitable } from "./vfs.ts";

export function andThen<T, U>(value: Awaitable<T>, use: (value: T) => Awaitable<U>): Awaitable<U> {
  return value instanceof Promise ? value.then(use) : use(value);
}
