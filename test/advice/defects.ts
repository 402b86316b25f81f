/** Switches the planted defects of a server (test/cluster/planted-defects.ts). */
import { writeFile } from "node:fs/promises";
import { sourceArguments } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import type { Operator } from "../cluster/operator.ts";

const switchOf = ({ logPath }: TestNode): string => `${logPath}.defect`;

/** For a server that was started by `startWithDefect`. "" ends the defect. */
export const switchDefect = (node: TestNode, name: string): Promise<void> => writeFile(switchOf(node), name);

/** Its next start has no defect. */
export async function startWithDefect({ cluster }: Operator, node: TestNode, name: string): Promise<void> {
  const { program } = node;
  await node.end("SIGTERM");
  await switchDefect(node, name);
  node.program = [`--import=${new URL("../cluster/planted-defects.ts", import.meta.url).href}`, ...sourceArguments([])];
  await node.start(["start"], { ...cluster.environment, CFS_DEFECT: switchOf(node) });
  node.program = program;
}
