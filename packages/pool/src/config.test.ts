import { expect, test } from "vitest";
import { parseConfig } from "./config.ts";

const least = "data a /no/a\nparity /no/p\ncontent /no/c\n";

test("both forms of parity lines, comments, blanks and relative paths", () => {
  const config = parseConfig(
    "/no/conf",
    `${least}\t3-parity r # old\r\nparity 2 /no/q\ndata 2 /no/my disk#2/\nblocksize 64\nparity_threads 2\nbitmap_interval 60`,
  );
  expect(config).toMatchObject({ parity: ["/no/p", "/no/q", "/no/r"], blockBytes: 65_536, parityThreads: 2, retrySeconds: 60 });
  expect(config.data.get("2")).toBe("/no/my disk#2");
});

test.each([
  ["dada b /no/b", 'line 4: "dada" is not a directive'],
  ["data a /no/b", "a is defined twice"],
  ["data b", "the path is missing"],
  ["data b /no/a/", "/no/a is used twice"],
  ["parity 2 /no/a/p", "is inside the drive /no/a"],
  ["parity 3 /no/r", '"parity 2 PATH" is missing'],
  ["parity 7 /no/r", "from 1 to 6"],
  ["content /no/p", "/no/p is used twice"],
  ["mountpoint /no", "overlap"],
  ['content "/no/x"', "without quotes"],
  ["content /no/x# old", "a blank before a comment"],
  ["placement best", "expected mostfree"],
  ["blocksize 6", "a multiple of 4"],
])("%s is refused", (line, message) => {
  expect(() => parseConfig("/no/conf", least + line)).toThrow(message);
});
