import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeNewFiles, encodeNewFiles } from "./new-files-format.ts";

const entry = { name: "\xff", mode: 0o640, uid: 7, gid: 8, mtimeSec: -1, mtimeNsec: 2 };
const bytes = Uint8Array.of(1, 2);

test("a name cannot lead elsewhere", () => {
  expect(decodeNewFiles(encodeNewFiles("/a//b/", [{ entry, bytes }]))).toMatchObject({ directory: ["a", "b"], files: [{ entry }] });
  expect(() => decodeNewFiles(encodeNewFiles("a/..", []))).toThrow(/no path/);
  for (const name of ["", "..", "a/b", "\0"])
    expect(() => decodeNewFiles(encodeNewFiles("", [{ entry: { ...entry, name }, bytes }]))).toThrow(/wrong name/);
});

test("a damaged body is no defect", () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(20), fc.nat(255))), (changes) => {
      const body = encodeNewFiles("a", [{ entry, bytes }]);
      for (const [at, value] of changes) body[at] = value;
      try {
        decodeNewFiles(body);
      } catch (reason) {
        expect(reason).toBeInstanceOf(CfsError);
      }
    }),
    { numRuns: 2000 },
  );
});
