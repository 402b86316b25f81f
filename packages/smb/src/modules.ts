/** Which modules smbd can load. With one that is missing or unfit, it would refuse each client. */
import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "@cfs/core";
import { ownModule, stockModules } from "./samba-config.ts";
import { missingSamba, outputOf, programPath } from "./samba.ts";

/** Checks the stock modules. Says whether to use the module of cfs. */
export async function checkModules(wantsOwn: boolean, logger: Logger): Promise<boolean> {
  const build = await outputOf("smbd", ["--configfile=/dev/null", "--build-options"]);
  const folder = join(/^ *MODULESDIR: (.*)$/m.exec(build)?.[1] ?? "", "vfs");
  const missing = stockModules.find((name) => !existsSync(join(folder, `${name}.so`)));
  if (missing !== undefined) throw missingSamba(`module ${missing}`);
  const path = join(folder, `${ownModule}.so`);
  if (!wantsOwn || !existsSync(path)) return false;
  if (readFileSync(path).includes(`smbd-sha256:${hash("sha256", readFileSync(programPath("smbd")))}`)) return true;
  const next = "build it again with samba-vfs/build.sh";
  logger.warn("serving without the module, which was built for another Samba", { path, next });
  return false;
}
