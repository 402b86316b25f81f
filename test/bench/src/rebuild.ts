/** A rebuild on modelled hard disks: rebuild.ts [--fragments N] [--memory-mib N] [--json] */
import { parseArgs } from "node:util";
import { budgetOf } from "@cfs/core";
import { measureRebuild } from "../../../packages/engine/src/testing/rebuild-rate.ts";

const { values } = parseArgs({
  options: { fragments: { type: "string", default: "256" }, "memory-mib": { type: "string", default: "1024" }, json: { type: "boolean" } },
});
const rate = await measureRebuild(Number(values.fragments), budgetOf(Number(values["memory-mib"]) * 2 ** 20));
const text = `${Math.round(rate.bytesPerSecond / 1e6)} MB/s, ${rate.share.toFixed(2)} of the sequential rate`;
console.log(values.json ? JSON.stringify(rate) : text);
