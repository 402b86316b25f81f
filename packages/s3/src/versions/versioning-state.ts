/** Whether a bucket keeps versions. A bucket that once did never returns to "Off". */
import { S3Error } from "../http/s3-error.ts";
import { Setting } from "../rules/setting.ts";
import type { Bucket } from "../store/store.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
import { lockSetting } from "./lock-rules.ts";

export type VersioningState = "Off" | "Enabled" | "Suspended";

function parseVersioning(root: XmlNode): "Enabled" | "Suspended" {
  const status = root.only("Status", "MfaDelete").text("Status");
  if ((root.text("MfaDelete") ?? "Disabled") !== "Disabled")
    throw new S3Error("NotImplemented", "The gateway does not implement MfaDelete.");
  if (status === "Enabled" || status === "Suspended") return status;
  throw new S3Error(status === null ? "IllegalVersioningConfigurationException" : "MalformedXML", "Status must be Enabled or Suspended.");
}

export const versioningSetting: Setting<"Enabled" | "Suspended"> = Setting.ofXml("versioning", "VersioningConfiguration", parseVersioning);

export async function versioningOf(bucket: Bucket): Promise<VersioningState> {
  const state = (await versioningSetting.read(bucket))?.value ?? "Off";
  // Two requests can suspend versioning and turn object lock on at the same time.
  return state === "Suspended" && (await lockSetting.read(bucket)) !== null ? "Enabled" : state;
}
