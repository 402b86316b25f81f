/**
 * Resolves the imports of cfs without the disk. Every process of a checkout loads this before its
 * other code. A package has no use for it.
 *
 * Node looks at files and package manifests for each import statement, which is a third of the time
 * to load cfs. But cfs has each of its packages once, and no links among its sources.
 */
import { registerHooks } from "node:module";
import type { ResolveFnOutput } from "node:module";

const packages = new Map<string, ResolveFnOutput>();

// For the workers of mounts and pools.
if (!process.execArgv.includes(import.meta.url)) process.execArgv.push("--import", import.meta.url);

registerHooks({
  resolve(specifier, context, next) {
    if (specifier.startsWith(".") && specifier.endsWith(".ts"))
      return { url: new URL(specifier, context.parentURL).href, format: "module-typescript", shortCircuit: true };
    if (!specifier.startsWith("@cfs/")) return next(specifier, context);
    const resolved = packages.get(specifier) ?? { ...next(specifier, context), shortCircuit: true };
    packages.set(specifier, resolved);
    return resolved;
  },
});
