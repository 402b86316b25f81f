/** The types of the .proto files, for the compiler, the linter and editors. */
import { join } from "node:path";
import { contentStamp, filesBelow, isStamped, pinnedNode, root, run, writeStamp } from "./step.mjs";

export async function generateTypes() {
  const api = join(root, "packages", "api");
  // The output is among these files, so the step also runs when it is gone.
  const stamp = () =>
    contentStamp(
      [api, join(root, "packages", "csi")].flatMap((folder) => filesBelow(folder, (path) => /\.(proto|ts)$/.test(path))),
      "",
    );
  if (isStamped("types", stamp())) return;
  await run(pinnedNode, [join(api, "src", "generate-types.ts")], { cure: "The message above names the line of a .proto file." });
  writeStamp("types", stamp());
}
