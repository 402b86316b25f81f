/** Turns the program of this checkout into a release with newer rules: `node --import` loads it. */
import { registerHooks } from "node:module";

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    if (!url.endsWith("/rules-version.ts")) return loaded;
    const source = Buffer.from(loaded.source as Uint8Array).toString();
    return { ...loaded, source: source.replace("rulesVersionMax: number =", "$& 1 +") };
  },
});
