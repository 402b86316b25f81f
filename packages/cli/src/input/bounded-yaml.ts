/**
 * Parses YAML in time and memory that grow only with the length of the text.
 *
 * The library builds all before it checks anything, compares each key with each other one, and
 * searches the document for each alias. So the limits apply while it reads, and one walk here
 * checks the keys and resolves the aliases.
 */
import { assert } from "@cfs/core";
import { Composer, isAlias, isCollection, isNode, isPair, isScalar, Lexer, Parser } from "yaml";
import type { Alias, CST, Document, LineCounter, Node, SchemaOptions } from "yaml";

export type Refuse = (offset: number, message: string) => never;
type Anchored = Exclude<Node, Alias>;

const depthMax = 32;
/** Keys, values and signs. A MiB of the shortest settings has fewer. */
const tokensMax = 300_000;
/** With all that aliases stand for. */
const valuesMax = 500_000;
const charsMax = 16 << 20;

function* tokensOf(text: string, lines: LineCounter, refuse: Refuse): Generator<CST.Token> {
  const parser = new Parser(lines.addNewLine);
  let count = 0;
  lines.addNewLine(0);
  for (const lexeme of new Lexer().lex(text)) {
    // Blanks, line ends and the lexer's own marks begin with a space or a control character.
    if (lexeme >= "!" && ++count > tokensMax) refuse(parser.offset, `a file has ${tokensMax} keys, values and signs at most; split it`);
    yield* parser.next(lexeme);
    if (parser.stack.length > depthMax) refuse(parser.offset, `it is nested more than ${depthMax} levels deep; check the brackets`);
  }
  yield* parser.end();
}

class Expansion {
  readonly #refuse: Refuse;
  /** `size` is null until the end of the node. */
  readonly #anchors = new Map<string, { readonly node: Anchored; size: readonly [values: number, chars: number] | null }>();
  #values = 0;
  #chars = 0;

  constructor(refuse: Refuse) {
    this.#refuse = refuse;
  }

  visit(node: unknown): void {
    if (!isNode(node)) return;
    if (isAlias(node)) return this.#resolve(node);
    const [values, chars] = [this.#values++, this.#chars];
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, { node, size: null });
    if (isScalar(node)) this.#chars += node.source?.length ?? 0;
    else this.#visitItems(node.items);
    const anchor = this.#anchors.get(node.anchor ?? "");
    if (anchor?.node === node) anchor.size = [this.#values - values, this.#chars - chars];
  }

  #visitItems(items: readonly unknown[]): void {
    const keys = new Set<unknown>();
    for (const item of items) {
      if (isPair(item) && isNode(item.key)) {
        this.visit(item.key);
        const [key, offset] = [isAlias(item.key) ? this.#anchors.get(item.key.source)?.node : item.key, item.key.range?.[0] ?? 0];
        if (isCollection(key)) return this.#refuse(offset, "a key must be plain text; put text with { or [ in quotes");
        if (keys.has(key?.value)) this.#refuse(offset, "Map keys must be unique; an earlier line has this key too");
        keys.add(key?.value);
      }
      this.visit(isPair(item) ? item.value : item);
    }
  }

  #resolve(alias: Alias): void {
    const [anchor, offset] = [this.#anchors.get(alias.source), alias.range?.[0] ?? 0];
    if (!anchor?.size) return this.#refuse(offset, "this alias has no complete anchor before it; put text that begins with * in quotes");
    this.#values += anchor.size[0];
    this.#chars += anchor.size[1];
    if (this.#values > valuesMax || this.#chars > charsMax)
      this.#refuse(
        offset,
        `its aliases stand for more than ${valuesMax} values or ${charsMax >> 20} MiB; use fewer aliases within aliases`,
      );
    alias.resolve = () => anchor.node;
  }
}

export function boundedDocument(text: string, options: SchemaOptions, lines: LineCounter, refuse: Refuse): Document {
  const composer = new Composer({ ...options, merge: true, uniqueKeys: false, resolveKnownTags: false });
  // The library makes an Error for each wrong sign, and their stacks would take most of the memory.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    const [document, second] = composer.compose(tokensOf(text, lines, refuse), true, text.length);
    assert(document !== undefined, "even an empty text is a document");
    const [problem] = document.errors;
    if (problem !== undefined) refuse(problem.pos[0], problem.message);
    if (second !== undefined) refuse(second.range[0], "the file has multiple documents; remove the line with --- or ...");
    new Expansion(refuse).visit(document.contents);
    return document;
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** For a document of `boundedDocument`, which has counted the aliases already. */
export function valueOf(document: Document): unknown {
  return document.toJS({ maxAliasCount: -1 });
}
