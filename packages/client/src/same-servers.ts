/** Whether addresses name the same server. It asks the resolver, and sends nothing to a host. */
import { lookup } from "node:dns/promises";
import { formatAddress } from "@cfs/core";
import type { Address } from "@cfs/core";

async function spellingsOf({ host, port }: Address): Promise<string[]> {
  const found = await lookup(host, { all: true }).catch(() => []);
  return [host.toLowerCase(), ...found.map(({ address }) => address)].map((one) => `${one} ${port}`);
}

/** For each of `named`: whether it is one of `known`, by any name. */
export async function areAmong(named: readonly Address[], known: readonly Address[]): Promise<boolean[]> {
  const texts = new Set(known.map(formatAddress));
  if (named.every((one) => texts.has(formatAddress(one)))) return named.map(() => true);
  const own = new Set((await Promise.all(known.map(spellingsOf))).flat());
  return (await Promise.all(named.map(spellingsOf))).map((spellings) => spellings.some((one) => own.has(one)));
}
