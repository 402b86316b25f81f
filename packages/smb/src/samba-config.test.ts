/** Text of users never becomes a setting of Samba. */
import { expect, test } from "vitest";
import { configText, parseShareName, privateSettings } from "./samba-config.ts";

test.for(["team", "Team A", "Bücher", "backup$", "a".repeat(80)])("%s names a share", (name) => {
  expect(parseShareName(` ${name.normalize("NFD")} `)).toBe(name);
});

test.for(["", "a]\npath = /", "%U", "a/b", "GLOBAL", "glo bal", "homes", "ipc$", "..", "a".repeat(81)])("%j names none", (name) => {
  expect(() => parseShareName(name)).toThrow("cannot name a share");
});

test.for(["/a\nguest ok = yes", "/%U", "/a\\", '/"a"', "/a  b"])("the path %j is refused", (path) => {
  expect(() => configText([["global", privateSettings("/run/one", path)]])).toThrow("Samba cannot read");
});
