/** The values that the flags of `cfs admin site` take. */
import type { SiteIdPair } from "@cfs/api";
import { parseAdvertised } from "@cfs/core";
import { countBetween, formatAddress, parseRate, UsageError } from "./parse.ts";

const sitePort = 9444;
const parseId = countBetween(0, 2 ** 32 - 2);

export function parseSiteAddress(text: string): string {
  const { host, port } = parseAdvertised(text);
  return formatAddress({ host, port: port || sitePort });
}

/** Bytes a second; 0 for no limit. */
export function parseBandwidth(text: string): number {
  return /^(?:none|off|unlimited)$/i.test(text.trim()) ? 0 : parseRate(text);
}

/** THEIRS:MINE, or several with commas between them. */
export function parseIdPairs(text: string): SiteIdPair[] {
  return text.split(",").map((one) => {
    const [theirs = "", mine, ...rest] = one.split(/[:=]/);
    if (mine === undefined || rest.length > 0) throw new UsageError("expected two numbers, THEIRS:MINE, such as 1000:2000");
    return { theirs: parseId(theirs), mine: parseId(mine) };
  });
}
