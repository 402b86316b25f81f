/** The document of PutBucketEncryption: how a bucket encrypts objects that ask for nothing. */
import { S3Error } from "../http/s3-error.ts";
import { Setting } from "../rules/setting.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
import { algorithmOf, kmsAlgorithm } from "./encryption-headers.ts";
import type { Algorithm } from "./encryption-headers.ts";

export interface EncryptionRule {
  readonly algorithm: Algorithm | null;
  readonly keyName: string | null;
  readonly blocksCustomerKeys: boolean;
}

export const encryptionRoot = "ServerSideEncryptionConfiguration";

/** A bucket key only saves calls to a KMS, and the gateway makes none. */
function parseEncryption(node: XmlNode): EncryptionRule {
  const rule = node.only("Rule").requiredChild("Rule");
  rule.only("ApplyServerSideEncryptionByDefault", "BucketKeyEnabled", "BlockedEncryptionTypes").boolean("BucketKeyEnabled");
  const blocked = (rule.child("BlockedEncryptionTypes")?.only("EncryptionType").elements ?? []).map(({ content }) => content);
  if (blocked.some((type) => type !== "SSE-C" && type !== "NONE"))
    throw new S3Error("MalformedXML", "A blocked EncryptionType is SSE-C or NONE.");
  const byDefault = rule.child("ApplyServerSideEncryptionByDefault")?.only("SSEAlgorithm", "KMSMasterKeyID");
  const algorithm = byDefault === undefined ? null : algorithmOf(byDefault.requiredText("SSEAlgorithm"));
  const keyName = byDefault?.text("KMSMasterKeyID")?.trim() || null;
  if (keyName !== null && algorithm !== kmsAlgorithm)
    throw new S3Error("InvalidArgument", `KMSMasterKeyID needs the SSEAlgorithm ${kmsAlgorithm}.`);
  return { algorithm, keyName, blocksCustomerKeys: blocked.includes("SSE-C") };
}

export const encryptionSetting: Setting<EncryptionRule> = Setting.ofXml("encryption", encryptionRoot, parseEncryption);
