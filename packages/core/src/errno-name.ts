/** The names of errno numbers, for labels. libuv lacks some, such as ESTALE and EDQUOT. */
import { constants } from "node:os";

// Where two names share a number, the first counts: EAGAIN, and not EWOULDBLOCK.
const names: ReadonlyMap<number, string> = new Map(
  Object.entries(constants.errno)
    .map(([name, number]) => [number, name] as const)
    .toReversed(),
);

export function errnoName(number: number): string {
  return names.get(number) ?? `errno ${number}`;
}
