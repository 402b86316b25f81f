/** Which notices an event of the feed becomes. */
import { expect, test } from "vitest";
import { encodeChange } from "./change-format.ts";

test.for([
  ["created", "file", "", "/team/ä", ["1 1 ä\0"]],
  ["deleted", "directory", "", "/team/a/b", ["2 2 a/b\0"]],
  ["attributes", "file", "", "/team/a", ["3 284 a\0"]],
  ["renamed", "file", "/team/a", "/team/b", ["4 1 a\0", "5 1 b\0"]],
  ["renamed", "file", "/team/a", "/team/d/a", ["2 1 a\0", "1 1 d/a\0"]],
  ["renamed", "file", "/team/a", "/teams/a", ["2 1 a\0"]],
  ["attributes", "directory", "", "/team", []],
  ["written", "file", "", `/team/${"a/".repeat(2048)}a`, []],
] as const)("%s %s, case %#", ([kind, type, from, path, notices]) => {
  const sent = encodeChange({ kind, type, from, path }, "/team").map((bytes) => Buffer.from(bytes));
  expect(sent.map((bytes) => `${bytes.readUInt16LE(0)} ${bytes.readUInt16LE(2)} ${bytes.toString("utf8", 4)}`)).toEqual(notices);
});
