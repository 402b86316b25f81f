/** No key leads out of its directory, and each one is a name or is counted. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOfText, decodeKey, namesOf } from "./keys.ts";
import { SeenNames } from "./seen-names.ts";
import { cleanEndpoint, cleanUrl, overlaps } from "./settings.ts";

const parts = fc.oneof(
  fc.constantFrom("p/", "/", ".", "..", "\0", "\xff", "a".repeat(200)),
  fc.string({ unit: "binary" }).map(bytesOfText),
);
const keys = fc.array(fc.array(parts, { maxLength: 4 }).map((some) => some.join("")));

test("each key is one part of a path, or is skipped", () =>
  fc.assert(
    fc.property(keys, keys, (files, prefixes) => {
      const objects = files.map((key) => ({ key, sizeBytes: 1, etag: "e", mtime: { sec: 0, nsec: 0 } }));
      const page = namesOf("p/", { objects, prefixes, token: null });
      const names = [...page.files.map(({ name }) => name), ...page.directories];
      for (const name of names) expect(name).toMatch(/^(?!\.\.?$)[^/]{1,255}$/s);
      expect(names.join("")).not.toContain("\0");
      expect(names.length + page.skipped.length).toBe(files.length + prefixes.filter((key) => key !== "p/").length);
    }),
  ));

test("a listing may write a space in both ways", () =>
  fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), (text) => {
      const encoded = encodeURIComponent(text);
      expect([encoded, encoded.replaceAll("%20", "+")].map(decodeKey)).toEqual([bytesOfText(text), bytesOfText(text)]);
    }),
  ));

test("the names of a listing are found again over several runs", () => {
  const seen = new SeenNames();
  for (let at = 600_000; at > 0; at -= 2) seen.add(at * 1e9);
  expect([0, 1, 2, 300_000, 599_999, 600_000, 600_002].map((at) => seen.has(at * 1e9))).toEqual([
    false,
    false,
    true,
    true,
    false,
    true,
    false,
  ]);
});

test("ordinary spellings name the same place", () => {
  for (const url of [" s3://b/x/y\n", "S3://b//x/./y/"]) expect(cleanUrl(url)).toBe("s3://b/x/y");
  for (const url of ["b/x", "s3://", "s3://b/../x", "https://b/x"]) expect(() => cleanUrl(url)).toThrow("names no bucket");
  expect(cleanEndpoint("HTTP://host:9000/ ")).toBe("http://host:9000");
  for (const endpoint of ["host:9000", "ftp://host", "https://user:secret@host"]) expect(() => cleanEndpoint(endpoint)).toThrow("endpoint");
  const meets = (url: string, endpoint = "") => overlaps({ url: "s3://b/x", endpoint: "" }, { url, endpoint });
  expect([meets("s3://b"), meets("s3://b/x/y/"), meets("s3://b/xy"), meets("s3://b/x", "http://host")]).toEqual([true, true, false, false]);
});
