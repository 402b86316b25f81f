/** Walks all options of the program, and shows that each typed one has the reader of its type. */
import { expect, test } from "vitest";
import { commandTree } from "../program.ts";
import { everyCommand } from "../testing.ts";

interface Type {
  /** Each row has spellings of one value. An option takes all of a row or none, by its range. */
  readonly rows: readonly (readonly string[])[];
  readonly unclear: string;
}

const day = Date.UTC(2026, 2, 1);
const moments = [["2026-03-01T00:00Z", "2026-03-01 01:00:00.000000000 +0100", "Sun Mar 1 00:00:00 2026 +0000", `@${day / 1000}`]];
const types: Readonly<Record<string, Type>> = {
  size: { rows: [["1G", "1.00 GiB", "1,073,741,824", " 1024m\r"]], unclear: "1.000G" },
  rate: { rows: [["1G", "1.00 GiB/s", "1,073,741,824 B/s", "1024MiBps"]], unclear: "1Gb" },
  speed: { rows: [["25G", "25 Gbit/s", "25GbE", " 25Gbps\r"]], unclear: "1.000G" },
  count: {
    rows: [
      ["10", "0.01k", " 10\r"],
      ["2000", "2k", "2,000"],
    ],
    unclear: "2.000",
  },
  duration: {
    rows: [
      ["5s", "5 Seconds", "0 min 05 s"],
      ["1h", "hourly", "1 h 00 min"],
      ["1y", "12 months"],
    ],
    unclear: "1M",
  },
  when: { rows: moments, unclear: "01/02/2026" },
  moment: { rows: moments, unclear: "01/02/2026" },
  address: { rows: [["localhost:9400", "LOCALHOST:9400", " localhost:9400\r"]], unclear: "10.0.0.010:9400" },
  number: { rows: [["7", " 7\r"]], unclear: "" },
};

const options = everyCommand(await commandTree()).flatMap(({ path, command }) =>
  command.options.map((option) => ({
    name: `${path} ${option.long}`,
    help: option.description,
    type: /<(\w+)>/.exec(option.flags)?.[1]?.replace("addresses", "address") ?? "",
    read(text: string): unknown {
      try {
        return option.parseArg?.(text, undefined);
      } catch (reason) {
        return reason;
      }
    },
  })),
);

test("each typed option takes all spellings of its type, and refuses one with two readings", () => {
  const typed = options.filter(({ type }) => type in types);
  expect(typed.length).toBeGreaterThan(150);
  for (const option of typed) {
    const { rows = [], unclear = "" } = types[option.type] ?? {};
    const taken = rows.filter(([first = ""]) => !(option.read(first) instanceof Error));
    expect(taken.length, option.name).toBeGreaterThan(0);
    for (const [first = "", ...others] of taken) {
      expect(option.read(first), option.name).toBeDefined();
      for (const text of others) expect(option.read(text), `${option.name} ${text}`).toEqual(option.read(first));
    }
    if (unclear !== "") expect(String(option.read(unclear)), option.name).toMatch(/; write /);
  }
});

test("an option that reads a number names one of the types", () => {
  const readsNumber = (option: (typeof options)[number]): boolean =>
    ["10", "1G", "1h"].some((text) => typeof option.read(text) === "number");
  expect(options.filter((option) => !(option.type in types) && readsNumber(option)).map(({ name }) => name)).toEqual([]);
});

test("all words for no limit mean the same, in each rate and wherever the help has one", () => {
  const limits = options.filter(({ type, help }) => type === "rate" || (type in types && /\bor (?:none|never|off)\b/.test(help)));
  expect(limits.length).toBeGreaterThan(20);
  for (const option of limits) {
    expect(option.read("0"), option.name).toBeTypeOf("number");
    for (const word of ["none", "OFF", "unlimited", "never"]) expect(option.read(word), option.name).toBe(option.read("0"));
  }
});

test.each(["admin trash set --keep", "admin retention set --for", "admin reduce set --after", "admin snapshot schedule --keep-daily"])(
  "%s does not take unlimited for 0",
  (name) => expect(options.find((option) => option.name === name)?.read("unlimited")).toBeInstanceOf(Error),
);

test("a switch and a port are read alike everywhere", () => {
  const dedupe = options.find(({ name }) => name === "admin reduce set --dedupe");
  expect(["yes", "False", "1", "inherit"].map((text) => dedupe?.read(text))).toEqual(["on", "off", "on", "inherit"]);
  for (const option of options.filter(({ name }) => /^(?!admin site).* --(?:listen|http|api)$/.test(name)))
    for (const text of ["9555", ":9555"]) expect([option.read(text)].flat(), option.name).toMatchObject([{ port: 9555 }]);
});
