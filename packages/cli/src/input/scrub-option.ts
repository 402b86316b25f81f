/** `--scrub-every`, which servers and pools have in common. */
import { parseScrubPeriod } from "@cfs/core";
import { Option } from "commander";
import { flag } from "./parse.ts";

export function scrubOption(byDefault = "14d"): Option {
  const meaning = `read, verify and repair all data once in this time: 1s to 365d, or off (default: ${byDefault})`;
  return new Option("--scrub-every <duration>", meaning).argParser(flag(parseScrubPeriod));
}
