import { expect, test } from "vitest";
import { ByteReader, ByteWriter } from "./codec.ts";
import { compareReleases, readRelease, serverReleasesText } from "./releases.ts";

test("releases are ordered by their numbers", () => {
  const ordered = ["0.2.0", "0.3.0-rc.2", "0.3.0-rc.10", "0.3.0", "0.10.0", "1.0.0"];
  expect(ordered.toReversed().toSorted(compareReleases)).toEqual(ordered);
});

test("servers are named by release, the oldest first", () => {
  const servers = ["0.3.0", "0.3.0", "0.1.0", ""].map((version, at) => ({ number: at + 1, version }));
  expect(serverReleasesText(servers)).toBe(
    "server 3 runs cfs 0.1.0, and servers 1, 2 run cfs 0.3.0, and the release of server 4 is not known",
  );
  const many = Array.from({ length: 500 }, (_, at) => ({ number: at + 1, version: "0.2.0" }));
  expect(serverReleasesText(many)).toBe("servers 1, 2, 3, 4, 5, 6, 7, 8 and 492 more run cfs 0.2.0");
});

test("no byte outside a plain name passes as a release", () => {
  const read = (text: string): string => readRelease(new ByteReader(new ByteWriter().latin1(text).take(), "release"));
  for (let code = 0; code < 256; code++) {
    const text = `0.3${String.fromCharCode(code)}`;
    if (/[A-Za-z0-9_.+-]/.test(text.slice(3))) expect(read(text)).toBe(text);
    else expect(() => read(text)).toThrow("CORRUPT");
  }
  for (const text of ["", "1".repeat(65)]) expect(() => read(text)).toThrow("CORRUPT");
});
