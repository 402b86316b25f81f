/** The versions that decide whether a server takes drives, other servers and mounts. */
import { rulesVersionMax } from "@cfs/namespace";
import { sessionVersion } from "@cfs/session";
import { driveFormat, journalFormat } from "@cfs/storage";

export const formats: Readonly<Record<string, number>> = {
  drive: driveFormat,
  journal: journalFormat,
  rules: rulesVersionMax,
  session: sessionVersion,
};
