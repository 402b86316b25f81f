/** The values that the flags of `cfs admin site` take. */
import type { SiteIdPair } from "@cfs/api";
import { parseAdvertised } from "@cfs/core";
import { formatAddress, parseOwnerId, UsageError } from "./parse.ts";

const sitePort = 9444;

export function parseSiteAddress(text: string): string {
  const { host, port } = parseAdvertised(text);
  return formatAddress({ host, port: port || sitePort });
}

/** THEIRS:MINE, or several with commas between them. */
export function parseIdPairs(text: string): SiteIdPair[] {
  return text.split(",").map((one) => {
    const [theirs = "", mine, ...rest] = one.split(/[:=]/);
    if (mine === undefined || rest.length > 0) throw new UsageError("expected two numbers, THEIRS:MINE, such as 1000:2000");
    return { theirs: parseOwnerId(theirs), mine: parseOwnerId(mine) };
  });
}
