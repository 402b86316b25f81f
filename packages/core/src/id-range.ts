/** The users and groups that a machine without the grant `root` may act as. */

/** Both ends belong to the range. It never contains 0. */
export interface IdRange {
  readonly first: number;
  readonly last: number;
}

/** All other users of such a machine become this user and group. */
export const nobodyId = 65_534;
export const allButRoot: IdRange = { first: 1, last: 0xffff_ffff };

export function mayActAs({ first, last }: IdRange, id: number): boolean {
  return (id >= first && id <= last) || id === nobodyId;
}

/** Parses the grant `ids:FIRST-LAST`. Null for any other text. */
export function parseIdsGrant(grant: string): IdRange | null {
  const [, first, last] = /^ids:([1-9]\d*)-([1-9]\d*)$/.exec(grant)?.map(Number) ?? [];
  return first !== undefined && last !== undefined && first <= last && last <= allButRoot.last ? { first, last } : null;
}

/** What the grants of a certificate allow. Null: every id, also that of root. */
export function idsOfGrants(grants: readonly string[]): IdRange | null {
  return grants.map(parseIdsGrant).find((range) => range !== null) ?? (grants.includes("root") ? null : allButRoot);
}
