/**
 * Finds the mutants of a source, and builds all of them into its text, each behind a switch.
 *
 * Invariant: while no switch is on, the text does what the source does, on the same lines.
 */
import { parseSync } from "oxc-parser";
import { childOf, walk } from "../tidy/project.ts";
import type { Source, SyntaxNode } from "../tidy/project.ts";

export interface Mutated {
  /** It calls the global `mutantSwitch`. */
  readonly text: string;
  /** "PATH:LINE:COLUMN what changes", in the order of their numbers. */
  readonly mutants: readonly string[];
}

const operations = {
  "<": (left: number, right: number): boolean => left < right,
  "<=": (left: number, right: number): boolean => left <= right,
  ">": (left: number, right: number): boolean => left > right,
  ">=": (left: number, right: number): boolean => left >= right,
  "+": (left: number, right: number): number => left + right,
  "-": (left: number, right: number): number => left - right,
};
type Operator = "<" | "<=" | ">" | ">=" | "+" | "-";
const swaps: Readonly<Record<Operator, Operator>> = { "<": "<=", "<=": "<", ">": ">=", ">=": ">", "+": "-", "-": "+" };

/** A mutant is hit only where it would give another value. No other test can notice it. */
export class MutantSwitch {
  readonly hits: Set<number> = new Set();
  readonly #active: number | null;

  constructor(active: number | null) {
    this.#active = active;
  }

  isOn(mutant: number): boolean {
    this.hits.add(mutant);
    return mutant === this.#active;
  }

  force(mutant: number, forced: boolean, value: unknown): unknown {
    return Boolean(value) !== forced && this.isOn(mutant) ? forced : value;
  }

  swap(mutant: number, operator: Operator, left: number, right: number): unknown {
    const value = operations[operator](left, right);
    const other = operations[swaps[operator]](left, right);
    return value !== other && this.isOn(mutant) ? other : value;
  }
}

function isJunction(node: SyntaxNode | null): boolean {
  if (node?.type === "ParenthesizedExpression") return isJunction(childOf(node, "expression"));
  return node?.["operator"] === "&&" || node?.["operator"] === "||";
}

/** A condition becomes true and false. An operand of `&&` or `||` loses its say. */
function forcedValues(node: SyntaxNode, parent: SyntaxNode): boolean[] {
  if (isJunction(node)) return [];
  if (isJunction(parent)) return [parent["operator"] === "&&"];
  if (parent["test"] === node && /^(For|While|DoWhile)Statement$/.test(parent.type)) return [false];
  if (parent["test"] === node && parent.type !== "SwitchCase") return [true, false];
  return /^([=!]==|[<>]=?)$/.test(String(node["operator"])) ? [true, false] : [];
}

export function mutate({ path, text }: Source, firstNumber: number): Mutated {
  const mutants: string[] = [];
  // Each character gets what begins and what ends with it. Parents come first, so they nest.
  const letters = text.split("").map((letter) => ({ before: "", letter, after: "" }));
  const at = (offset: number): (typeof letters)[number] => letters[offset] as (typeof letters)[number];
  walk(parseSync(path, text).program, (node, parent) => {
    const code = text.slice(node.start, node.end);
    const add = (change: string, before: string, after: string): void => {
      const lines = text.slice(0, node.start).split("\n");
      at(node.start).before += before.replace("#", String(firstNumber + mutants.length));
      at(node.end - 1).after = after + at(node.end - 1).after;
      mutants.push(`${path}:${lines.length}:${(lines.at(-1) ?? "").length + 1} ${change}: ${code.replaceAll(/\s+/g, " ").slice(0, 80)}`);
    };
    if (parent === null) return;
    if (node.type === "ExpressionStatement" && !/^(assert|super)\(/.test(code)) add("without", "{ if (!mutantSwitch.isOn(#)) ", " }");
    for (const value of forcedValues(node, parent)) add(`always ${value}`, `mutantSwitch.force(#, ${value}, `, ")");
    const operator = node["operator"] as Operator;
    if (node.type !== "BinaryExpression" || !(operator in swaps)) return;
    add(`with ${swaps[operator]}`, `mutantSwitch.swap(#, "${operator}", `, ")");
    const offset = text.indexOf(operator, childOf(node, "left")?.end);
    at(offset + operator.length - 1).letter = "";
    at(offset).letter = ",";
  });
  return { text: letters.map(({ before, letter, after }) => before + letter + after).join(""), mutants };
}
