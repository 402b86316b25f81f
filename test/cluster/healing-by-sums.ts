/** Makes a server with a few segments heal like a large one: `node --import` loads it. */
import { registerHooks } from "node:module";

const limit = /exactCountMax = [\d_]+/;

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!url.endsWith("/repair/finder.ts")) return loaded;
    const source = Buffer.from(loaded.source as Uint8Array).toString();
    if (!limit.test(source)) throw new Error(`${url} has no exactCountMax`);
    return { ...loaded, source: source.replace(limit, "exactCountMax = 1") };
  },
});
