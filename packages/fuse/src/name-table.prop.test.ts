/** The table of names against a Map. */
import { inodeNumber, type Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { NameTable } from "./name-table.ts";

const ino = fc.integer({ min: 1, max: 4 }).map((number) => inodeNumber(number, number % 2));
const name = fc.constantFrom("a", "b", "\xff\x80", "twenty-one bytes long", "x".repeat(255)) as fc.Arbitrary<Name>;

test("it finds each name by its text and by its owner, also when it is full", () => {
  const steps = fc.array(fc.record({ directory: ino, name, owner: fc.option(ino) }), { maxLength: 200, size: "max" });
  fc.assert(
    fc.property(steps, (all) => {
      const table = new NameTable(4096);
      const model = new Map<string, number>();
      const textOf = (record: number): string => `${table.directoryOf(record)}/${table.nameOf(record)}`;
      for (const { directory, name, owner } of all) {
        model.delete(`${directory}/${name}`);
        if (owner === null) table.drop(table.find(directory, name));
        else if (table.add(directory, name, owner, 9) !== 0) model.set(`${directory}/${name}`, owner);
        const owned = [...model.keys()].filter((text) => model.get(text) === directory);
        expect(table.ownedBy(directory).map(textOf).sort()).toEqual(owned.sort());
      }
      expect(new Map(table.all().map((record) => [textOf(record), table.ownerOf(record)]))).toEqual(model);
    }),
    { numRuns: 50 },
  );
});

test("to drop a name that it lacks changes nothing, wherever the others are", () => {
  const directory = inodeNumber(1, 1);
  for (let count = 0; count < 100; count += 10) {
    const table = new NameTable(1 << 16);
    const first = table.add(directory, "first" as Name, directory, 9);
    for (let filler = 0; filler < count; filler++) table.add(directory, String(filler) as Name, inodeNumber(2, 2), 9);
    const last = table.add(directory, "last" as Name, directory, 9);
    table.drop(table.find(directory, "absent" as Name));
    table.drop(first);
    expect(table.ownedBy(directory)).toEqual([last]);
  }
});

test("names whose time has ended make room, unless they are expiring", () => {
  const table = new NameTable(8 + 3 * 40);
  const add = (text: string, endSeconds: number): number => table.add(inodeNumber(1, 1), text as Name, inodeNumber(2, 1), endSeconds);
  table.markExpiring(add("a", 5));
  expect([add("b", 5) > 0, add("c", 7) > 0, add("d", 7)]).toEqual([true, true, 0]);
  for (let round = 0; round < 3; round++) table.sweep(6);
  add("d", 7);
  expect(table.all().map((record) => table.nameOf(record))).toEqual(["a", "d", "c"]);
});
