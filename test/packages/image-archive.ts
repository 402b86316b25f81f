/** Builds packages, and unpacks their image by skopeo, which checks each digest. */
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ownVersion } from "@cfs/core";
import { run, scriptArguments } from "@cfs/testkit";

export const root: string = join(import.meta.dirname, "../..");
export const timeout = 1_800_000;

export async function must(cwd: string, program: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(program, args, { cwd, timeoutMs: timeout });
  if (code !== 0) throw new Error(`${program} ended with ${code}: ${stdout}${stderr}`);
  return stdout;
}

export function buildInto(out: string, ...args: string[]): Promise<string> {
  return must(out, process.execPath, ...scriptArguments(join(root, "scripts/package.ts"), ["--fast", "--out", out, ...args]));
}

/** Makes the folder `out/ARCHITECTURE`, and returns the configuration of the image. */
export async function unpackImage(out: string, architecture: string): Promise<unknown> {
  const source = `oci-archive:cfs-${ownVersion()}-image.tar:localhost/cfs:${ownVersion()}`;
  const blobs = `${architecture}-blobs`;
  await must(out, "skopeo", "--insecure-policy", `--override-arch=${architecture}`, "copy", source, `dir:${blobs}`);
  const pathOf = ({ digest }: { digest: string }): string => join(out, blobs, digest.replace("sha256:", ""));
  const manifest = readFileSync(join(out, blobs, "manifest.json"), "utf8");
  const { config, layers } = JSON.parse(manifest) as { config: { digest: string }; layers: { digest: string }[] };
  mkdirSync(join(out, architecture));
  for (const layer of layers) await must(out, "tar", "--numeric-owner", "-C", architecture, "-xf", pathOf(layer));
  return JSON.parse(readFileSync(pathOf(config), "utf8"));
}
