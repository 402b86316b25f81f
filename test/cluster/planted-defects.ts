/**
 * Gives a server defects while the file that CFS_DEFECT names has their name: `node --import` loads
 * it.
 */
import { registerHooks } from "node:module";

const isOn = (name: string): string => `process.getBuiltinModule("fs").readFileSync(process.env.CFS_DEFECT, "utf8") === "${name}"`;
/** It makes a state last that otherwise passes too soon for a command. */
const waitWhile = (name: string): string => `while (${isOn(name)}) await new Promise((resolve) => setTimeout(resolve, 100));`;
const planted = [
  ["/server/src/main.ts", "// Mounts first send what they have.", waitWhile("slow stop")],
  ["/server/src/end-anyway.ts", "10_000", `(${isOn("slow stop")} ? 10 : 1) *`],
  ["/repair/repairer.ts", "await rate.take(", waitWhile("slow repair")],
  ["/repair/healer.ts", "if (finder.hasLongCensus)", waitWhile("slow census")],
  ["/replication/src/inbox.ts", "replica.catchUp.incoming(item);", `if (message.type === "append" && ${isOn("deaf")}) return;`],
  ["/pack/packer.ts", "const { segment, extents } = await", waitWhile("hang")],
  ["/core/src/work-watch.ts", "180_000", `(${isOn("hang")} ? 0.1 : 1) *`],
  ["/reclaim/dead-segments.ts", "const freed = await", `if (${isOn("reclaimer")}) null.free();`],
  ["/pack/packer.ts", "const { segment, extents } = await", `if (${isOn("packer")}) null.pack();`],
  ["/admin/admin-service.ts", "({ drives: drives.members })", `(${isOn("call")} && null.list()) ||`],
] as const;

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    const defects = planted.filter(([file]) => url.endsWith(file));
    if (defects.length === 0) return loaded;
    let source = Buffer.from(loaded.source as Uint8Array).toString();
    for (const [, place, defect] of defects) {
      if (!source.includes(place)) throw new Error(`${url} no longer has the place of its defect: ${place}`);
      source = source.replace(place, `${defect} ${place}`);
    }
    return { ...loaded, source };
  },
});
