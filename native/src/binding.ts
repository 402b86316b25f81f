/** Loads the addon that `pnpm native` builds; the only place that knows where it lies. */
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { isAddonStale } from "./addon-sources.ts";

const path = fileURLToPath(new URL("../cfs.node", import.meta.url));
/** The program that is built with the addon (crates/supervisor). */
export const supervisorPath: string = fileURLToPath(new URL("../cfs-supervisor", import.meta.url));
/** Looked at once. */
let isStale: boolean | null = null;
/** Kept, because an upgrade or a removal can take the file away. */
let addon: unknown;

export function loadAddon(): unknown {
  isStale ??= isAddonStale(`${dirname(path)}/`);
  if (isStale) throw new Error(`cannot load the native addon ${path}: it was built from older sources than those beside it`);
  try {
    return (addon ??= createRequire(import.meta.url)(path) as unknown);
  } catch (cause) {
    const why = cause instanceof Error ? (cause.message.split("\n")[0] ?? "") : String(cause);
    throw new Error(`cannot load the native addon ${path}: ${why}`, { cause });
  }
}
