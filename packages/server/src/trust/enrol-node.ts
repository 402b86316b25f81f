/**
 * Trades a token for what a new node must keep to itself. The caller makes its drives with the
 * cluster id, and writes the secrets there (secrets-files.ts).
 */
import { enrol } from "@cfs/api";
import type { EnrolOptions } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Address } from "@cfs/rpc";
import type { JoinToken, NodeSecrets } from "@cfs/trust";
import { secretsOf } from "./certificate-reply.ts";

export interface NewNode {
  readonly token: JoinToken;
  /** 32 hex digits that no other node has. */
  readonly nodeId: string;
  /** For people: the name of the machine. */
  readonly name: string;
}

export interface EnrolledNode {
  readonly secrets: NodeSecrets;
  /** HOST:PORT of nodes of the cluster. */
  readonly addresses: readonly string[];
  /** Empty unless the token has a good voucher. */
  readonly authoritySecrets: readonly string[];
}

/** `seed`: any node of the cluster that issues certificates. */
export async function enrolNode(
  parts: { readonly clock: Clock },
  seed: Address,
  { token, nodeId, name }: NewNode,
  options: EnrolOptions,
): Promise<EnrolledNode> {
  if (token.role !== "node") {
    throw new CfsError("INVALID", "this token is for a client, and a server needs one for a node");
  }
  const reply = await enrol(parts, seed, token, { name, id: nodeId }, options);
  return { secrets: secretsOf(reply, 1), addresses: reply.addresses, authoritySecrets: reply.authoritySecrets };
}
