/**
 * Gives a server defects while the file that CFS_DEFECT names has their name: `node --import` loads
 * it.
 */
import { registerHooks } from "node:module";

const isOn = (name: string): string => `process.getBuiltinModule("fs").readFileSync(process.env.CFS_DEFECT, "utf8") === "${name}"`;
const planted = [
  ["/reclaim/dead-segments.ts", "const freed = await", `if (${isOn("reclaimer")}) null.free();`],
  ["/pack/packer.ts", "const stored = await", `if (${isOn("packer")}) null.pack();`],
  ["/admin/admin-service.ts", "({ drives: drives.members })", `(${isOn("call")} && null.list()) ||`],
] as const;

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    const [, place, defect] = planted.find(([file]) => url.endsWith(file)) ?? [];
    if (place === undefined) return loaded;
    const source = Buffer.from(loaded.source as Uint8Array).toString();
    if (!source.includes(place)) throw new Error(`${url} no longer has the place of its defect: ${place}`);
    return { ...loaded, source: source.replace(place, `${defect} ${place}`) };
  },
});
