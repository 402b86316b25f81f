/**
 * What a node of a cluster must keep to itself: the content of `secrets.json` on each of its
 * drives, beside identity.json, with mode 0600.
 *
 * Every drive has the whole file. `version` grows with each change, and the highest one counts.
 */
import { CfsError } from "@cfs/core";
import { Fields } from "./fields.ts";
import type { SealedKey } from "./sealed-key.ts";

const format = 1;

export interface NodeSecrets {
  readonly version: number;
  readonly clusterId: string;
  readonly nodeId: string;
  /** PEM. */
  readonly key: string;
  readonly certificate: string;
  /** Certificates of the authorities that this node trusts. The first one has issued its own. */
  readonly authorities: readonly string[];
  /** The key of the first authority, on the nodes that issue certificates. */
  readonly authorityKey: SealedKey | null;
  /** 32 bytes, base64: encrypts the packets by which nodes find each other. */
  readonly gossipKey: string;
  /** The gossip key of the second authority, during a rotation. */
  readonly spareGossipKey?: string | undefined;
}

export function encodeNodeSecrets(secrets: NodeSecrets): string {
  return `${JSON.stringify({ format, ...secrets }, null, 2)}\n`;
}

export function decodeNodeSecrets(text: string, path: string): NodeSecrets {
  const fields = Fields.parse(text, path);
  fields.format(format);
  const authorities = fields.texts("authorities");
  if (authorities.length === 0) throw new CfsError("CORRUPT", `${path} is damaged: it has no authority`);
  return {
    version: fields.count("version"),
    clusterId: fields.text("clusterId"),
    nodeId: fields.text("nodeId"),
    key: fields.text("key"),
    certificate: fields.text("certificate"),
    authorities,
    authorityKey: fields.has("authorityKey") ? sealedKey(fields.fields("authorityKey")) : null,
    gossipKey: fields.text("gossipKey"),
    spareGossipKey: fields.has("spareGossipKey") ? fields.text("spareGossipKey") : undefined,
  };
}

/** From a node of the cluster; "null" where that one has none. */
export function parseSealedKey(text: string): SealedKey | null {
  return text === "null" ? null : sealedKey(Fields.parse(text, "the sealed key of the authority"));
}

function sealedKey(fields: Fields): SealedKey {
  const cost = fields.fields("cost");
  return {
    cost: { N: cost.count("N"), r: cost.count("r"), p: cost.count("p") },
    salt: fields.text("salt"),
    nonce: fields.text("nonce"),
    sealed: fields.text("sealed"),
  };
}
