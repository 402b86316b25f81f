/**
 * A server that was removed must not start: it would wait for the others forever. Servers that a
 * repair has given up could even be a majority of their own.
 *
 * It was down at its removal as a rule, so its own tables do not know. Only a revoked certificate
 * or a recorded removal is proof. A node that merely does not list this one may be behind.
 */
import { adminService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { NodeRecord } from "@cfs/namespace";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity } from "@cfs/rpc";

export interface RemovalCheckParts {
  readonly clock: Clock;
  readonly security: ClientSecurity | null;
}

const askedMax = 32;
const options = { timeoutMs: 1_000 };

/** Takes the record of this node, and those of all. */
export async function mustNotBeRemoved(
  parts: RemovalCheckParts,
  own: NodeRecord,
  nodes: readonly NodeRecord[],
  seeds: readonly Address[] = [],
): Promise<void> {
  const others = nodes.filter(({ number, state }) => number !== own.number && state !== "removed");
  const asked = [...seeds, ...others.map(({ address }) => addressOf(address))].slice(0, askedMax);
  const answers = await Promise.all(asked.map((address) => isRemovedAt(parts, address, own.id)));
  if (own.state !== "removed" && !answers.includes(true)) return;
  throw new CfsError("NOT_PERMITTED", `server ${own.number} was removed from its cluster`, {
    details: { next: "it can join again with empty drives: cfs setup join --help, or cfs server join --help" },
  });
}

async function isRemovedAt(parts: RemovalCheckParts, address: Address, id: string): Promise<boolean> {
  try {
    await using client = await UnaryClient.open(parts, address, options);
    return (await client.call(adminService.nodeList, {}, options)).removedIds.includes(id);
  } catch (reason) {
    return CfsError.from(reason).code === "KEY_REVOKED";
  }
}
