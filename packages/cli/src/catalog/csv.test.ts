/** A text stays one field, and becomes no formula. */
import { expect, test } from "vitest";
import { csvLine } from "./csv.ts";

test.each([
  [["/a", 1, -2, null, "", true], '/a,1,-2,,"",true'],
  [['a"b', "a,b", "a\nb", "a;=1"], '"a""b","a,b","a\nb","a;=1"'],
  [["=1+1", "+1", "-x", "@x", "\tx", " =1"], `'=1+1,'+1,'-x,'@x,"'\tx","' =1"`],
  [["-9007199254740993", "-1+1", [1, "a"]], `-9007199254740993,'-1+1,"[1,""a""]"`],
])("%j", (cells, line) => {
  expect(csvLine(cells)).toBe(line);
});
