import { expect, test } from "vitest";
import { placesOf } from "./places.ts";

function titles(...lines: string[]): string[] {
  const { places, restTitle } = placesOf(lines.map((line, number) => ({ number, labels: line.split(" ") })));
  return lines.map((_, number) => places.get(number) || restTitle);
}

test("only servers that share a machine are shown as a host", () => {
  expect(titles("host=a", "host=a", "")).toEqual(["host a", "host a", "Hosts with one server"]);
  expect(titles("zone=x host=1", "zone=y host=1", "zone=y host=1", "")).toEqual([
    "zone x",
    "zone y, host 1",
    "zone y, host 1",
    "Without a zone",
  ]);
});
