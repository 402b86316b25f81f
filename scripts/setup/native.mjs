/**
 * The native addon: built when a Rust source, a manifest, the compiler or a library has changed.
 */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { contentStamp, filesBelow, isStamped, pinnedNode, probe, root, run, say, writeStamp } from "./step.mjs";

export async function buildNative() {
  const sources = filesBelow(join(root, "native"), (path) => /\.(rs|toml|cc)$|\/Cargo\.lock$|\.[ch]$/.test(path));
  const stamp = contentStamp(
    [...sources, join(root, "scripts", "build-native.ts"), join(root, "scripts", "build-rocks-env.ts")],
    `${probe("rustc", ["--version"]) ?? ""} ${process.arch}`,
  );
  const addon = join(root, "native", "cfs.node");
  // An upgrade of the distribution can take away the version of a library that it is linked with.
  const lacksLibrary = existsSync(addon) && (spawnSync("ldd", [addon], { encoding: "utf8" }).stdout ?? "").includes("not found");
  if (
    isStamped("native", stamp) &&
    existsSync(addon) &&
    ["rocks-env.so", "cfs-supervisor"].every((name) => existsSync(join(root, "native", name))) &&
    !lacksLibrary
  )
    return;
  if (lacksLibrary)
    await run("cargo", ["clean", "--release", "--package", "cfs-addon", "--manifest-path", join(root, "native", "Cargo.toml")], {});
  say("building the native addon (release mode; the first time takes a few minutes)");
  await run(pinnedNode, [join(root, "scripts", "build-native.ts")], { cure: "The compiler's messages above say what is wrong." });
  writeStamp("native", stamp);
}
