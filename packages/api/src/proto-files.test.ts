import protobuf from "protobufjs";
import { expect, test } from "vitest";
import { loadProtoFiles } from "./proto-files.ts";

test("no value of an enum has the name of another part of the package, as protoc demands", () => {
  const names = loadProtoFiles().nestedArray.flatMap((part) => [
    part.name,
    ...(part instanceof protobuf.Enum ? Object.keys(part.values) : []),
  ]);
  expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([]);
});
