/** The keys that no running server can open, as reasons of the verdict. Pure. */
import type { LockedKey, Reason } from "@cfs/api";
import { shellWord, shownText } from "@cfs/core";
import { reason } from "./reasons.ts";

/** A server reports so many, in the order of `placeOfKey`. */
export const lockedKeysMax = 20;
const namedMax = 5;

export const placeOfKey = ({ kind, tenant, name }: LockedKey): string => `${kind} ${tenant} ${name}`;

/** A full list says nothing about later keys, and a server that lacks so many lacks the secret. */
function lacks(list: readonly LockedKey[], key: LockedKey): boolean {
  const [places, place] = [list.map(placeOfKey), placeOfKey(key)];
  return places.includes(place) || (places.length >= lockedKeysMax && places.every((one) => one < place));
}

function wordsOf({ kind, tenant, name }: LockedKey): readonly [what: string, cost: string, otherwise: string, command: string] {
  const word = `${shellWord(name)}${tenant && ` --tenant ${shellWord(tenant)}`}`;
  if (kind === "named") {
    const command = `cfs admin kms import ${word} --key-file FILE`;
    const what = `the key ${shownText(name)}${tenant && ` of tenant ${shownText(tenant)}`}`;
    return [what, "its S3 objects cannot be read", `import the key file: ${command}`, command];
  }
  if (kind === "access") {
    const command = `cfs admin key revoke ${word}`;
    return [`the access key ${shownText(name)}`, "S3 gateways that start now refuse it", `make a new key, and run: ${command}`, command];
  }
  const command = "cfs admin login-provider set --help";
  return ["the secret of the login provider", "nobody can sign in there", `set the provider again: ${command}`, command];
}

/** `lists`: of each server that answers. One that opens a key is enough for its users. */
export function lockedKeyReasons(lists: readonly (readonly LockedKey[])[], clusterId: string): Reason[] {
  const named = new Map(lists.flat().map((key) => [placeOfKey(key), key]));
  const locked = [...named.values()].filter((key) => lists.every((list) => lacks(list, key)));
  const back = `start a server that has the old ~/.cfs/${clusterId}/authority.secret, or put that file back`;
  return [...Map.groupBy(locked, ({ kind }) => kind).values()]
    .flatMap((same) => same.slice(0, namedMax))
    .map((key) => {
      const [what, cost, otherwise, command] = wordsOf(key);
      const advice = `${back}; if it is lost, ${otherwise}`;
      return reason("key-locked", `no server can open ${what}, so ${cost}`, { subject: what, advice, command });
    });
}
