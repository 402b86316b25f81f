import { expect, test } from "vitest";
import { ByteWriter } from "./codec.ts";

test.for(["", "voters", "\u007F", "\u0080", "café", "a😀", "x".repeat(200)])("the text %j is written as UTF-8", (text) => {
  expect(new ByteWriter().utf8(text).take()).toEqual(new ByteWriter().bytes(Buffer.from(text)).take());
});
