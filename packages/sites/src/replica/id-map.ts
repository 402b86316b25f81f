/**
 * Translates the users and groups of owners and ACLs.
 *
 * Invariant: no two ids become one, or a file would come back with another owner. So if their 1000
 * is our 2000 and nothing else is said, their 2000 is our 1000.
 */
import { CfsError } from "@cfs/core";
import { accessAclName, aclWithIds, defaultAclName } from "@cfs/namespace";
import type { Node } from "./item-format.ts";
import type { IdPairs, ReplicaSettings } from "./ports.ts";

export interface IdMap {
  readonly inward: (node: Node) => Node;
  readonly outward: (node: Node) => Node;
}

type Ids = ReadonlyMap<number, number>;

const inverse = (ids: Ids): Ids => new Map([...ids].map(([from, to]) => [to, from]));

function permutationOf(pairs: IdPairs): Ids {
  const ids = new Map(pairs.map(({ theirs, mine }) => [theirs, mine]));
  const back = inverse(ids);
  if (pairs.some(({ theirs, mine }) => ids.get(theirs) !== mine || back.get(mine) !== theirs))
    throw new CfsError("INVALID", "the map of ids gives one id two partners", { details: { next: "name each id of each site once" } });
  for (const end of back.keys()) {
    if (ids.has(end)) continue;
    let begin = end;
    while (back.has(begin)) begin = back.get(begin) as number;
    ids.set(end, begin);
  }
  return ids;
}

function translator(users: Ids, groups: Ids): (node: Node) => Node {
  if (users.size + groups.size === 0) return (node) => node;
  return (node) => ({
    ...node,
    uid: users.get(node.uid) ?? node.uid,
    gid: groups.get(node.gid) ?? node.gid,
    xattrs: node.xattrs.map(({ name, value }) => ({
      name,
      value: name === accessAclName || name === defaultAclName ? aclWithIds(value, users, groups) : value,
    })),
  });
}

export function idMapOf(settings: Pick<ReplicaSettings, "users" | "groups">): IdMap {
  const [users, groups] = [permutationOf(settings.users), permutationOf(settings.groups)];
  return { inward: translator(users, groups), outward: translator(inverse(users), inverse(groups)) };
}
