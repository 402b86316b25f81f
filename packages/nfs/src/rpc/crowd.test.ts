import { expect, test } from "vitest";
import { Crowd } from "./crowd.ts";

test.each([
  [8, 0.05, true],
  [1, 0.05, false],
  [8, 1, false],
])("replies to %i clients every %f ms are a crowd: %s", (clientCount, gapMs, isCrowd) => {
  const [crowd, clients] = [new Crowd(), Array.from({ length: clientCount }, () => ({}))];
  const answers = Array.from({ length: 100 }, (_, index) => crowd.noteReply(clients[index % clientCount] ?? {}, index * gapMs));
  expect([answers[0], answers.at(-1)]).toEqual([false, isCrowd]);
});
