/** The promise of compatibility binds each public line. So a change must show in a review. */
import { expect, test } from "vitest";
import { declarations } from "./node-library.ts";

test("the public types of the npm package are those on record; a released line must stay", async () => {
  const text = [...declarations().values()].join("").replaceAll(/^\s*\/\*\*.*?\*\/\n/gms, "");
  await expect(text.replaceAll("\t", "  ")).toMatchFileSnapshot("node-library-surface.txt");
});
