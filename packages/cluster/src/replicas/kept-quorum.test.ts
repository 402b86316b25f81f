import { expect, test } from "vitest";
import { assertKeepsQuorum } from "./kept-quorum.ts";
import { nextSteps } from "./replica-plan.ts";
import type { GroupView } from "./replica-plan.ts";

const nodes = [1, 2, 3, 4, 5];

function viewOf(voters: readonly number[], caughtUp: readonly number[]): GroupView {
  const learners = nodes.filter((node) => !voters.includes(node));
  return { configuration: { voters, learners, votersOutgoing: [] } as never, caughtUp: new Set(caughtUp) };
}

test("a change that costs the quorum or the vote of the leader is a defect", () => {
  const view = viewOf([1, 2, 3], [1, 2]);
  expect(() => assertKeepsQuorum([{ type: "remove", node: 2 }], view, 1)).toThrow("have caught up");
  expect(() => assertKeepsQuorum([{ type: "addVoter", node: 4 }], view, 1)).toThrow("have caught up");
  expect(() => assertKeepsQuorum([{ type: "addLearner", node: 1 }], view, 1)).toThrow("its own vote");
});

test("no plan for five nodes makes such a change", () => {
  const sets = Array.from({ length: 16 }, (_, bits) => nodes.filter((node) => node === 1 || (bits >> (node - 2)) % 2 === 1));
  const views = sets.flatMap((voters) => sets.map((caughtUp) => viewOf(voters, caughtUp)));
  const goals = sets.flatMap((voters) => [[], nodes].map((learners) => ({ voters, learners })));
  for (const view of views) expect(() => goals.forEach((goal) => assertKeepsQuorum(nextSteps(goal, view), view, 1))).not.toThrow();
});
