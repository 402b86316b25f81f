/** `--log-level` of mounts, gateways and the conduit. */
import { logLevels } from "@cfs/core";
import { Option } from "commander";
import { flag } from "./parse.ts";
import { parseLogLevel } from "./server-values.ts";

export const logLevelFlag = "--log-level";

/** Help and completions show the choices. The reader also takes "warning". */
export function logLevelOption(): Option {
  return new Option(`${logLevelFlag} <level>`, "how much to log").choices(logLevels).argParser(flag(parseLogLevel)).default("info");
}
