/** Makes a cluster of eight nodes behave like a large one: `node --import` loads it. */
import { registerHooks } from "node:module";

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!url.endsWith("/replica-plan.ts")) return loaded;
    const source = Buffer.from(loaded.source as Uint8Array).toString();
    return { ...loaded, source: source.replace(/metadataNodesMax = \d+/, "metadataNodesMax = 5") };
  },
});
