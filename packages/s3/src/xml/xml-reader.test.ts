/** The reader's limits, and that it reads what the writer writes. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { parseXmlBytes, type XmlNode } from "./xml-reader.ts";
import { xmlDocument } from "./xml-writer.ts";

const parse = (text: string): XmlNode => parseXmlBytes(Buffer.from(text, "latin1"), "A");
const malformed = expect.objectContaining({ code: "MalformedXML" }) as Error;

test.for<[string, string]>([
  ["no element", ""],
  ["another root", "<B/>"],
  ["an open element", "<A><B></A>"],
  ["bytes that are not UTF-8", "<A>\u00ff</A>"],
  ["a document type", "<!DOCTYPE A><A/>"],
  ["an entity of its own", '<!DOCTYPE A [<!ENTITY e "text">]><A>&e;</A>'],
  ["an unknown entity", "<A>&constructor;</A>"],
  ["half a character", "<A>&#xd800;</A>"],
  ["17 levels", "<A>".repeat(17) + "</A>".repeat(17)],
  ["40,000 levels", "<A>".repeat(40_000) + "</A>".repeat(40_000)],
  ["too many tags", `<A>${"<B/>".repeat(100_000)}</A>`],
])("%s is refused", ([, text]) => {
  expect(() => parse(text)).toThrow(malformed);
});

test("values are read by their type, and no element is ignored", () => {
  const node = parse('<s:A xmlns:s="x"><N> -7 </N><Y>true</Y><T> a<![CDATA[<b>]]><!-- c -->&amp;</T><L/><L/></s:A>');
  expect([node.integer("N"), node.boolean("Y"), node.text("T"), node.text("None")]).toEqual([-7, true, " a<b>&", null]);
  for (const read of [() => node.integer("T"), () => node.boolean("N"), () => node.text("L"), () => node.requiredText("None")])
    expect(read).toThrow(malformed);
  expect(() => node.only("N", "Y", "T")).toThrow("does not implement L in A");
});

test("any text of XML comes back as it was written", () => {
  const character = fc.oneof(fc.constantFrom("<", ">", "&", '"', "]]>", "\r", "\n", "\t", " "), fc.constantFrom("a", "ä", "😀", "&lt;"));
  fc.assert(
    fc.property(fc.string({ unit: character }), (text) => {
      const node = parseXmlBytes(Buffer.from(xmlDocument("A", { "@b": text, C: [text, text], D: undefined })), "A");
      expect([node.attributes["b"], ...node.elements.map(({ content }) => content)]).toEqual([text, text, text]);
    }),
    { seed: 35 },
  );
});
