/**
 * The patterns of policies: `*` is any text, and `?` is any one character.
 *
 * Users write them, so a match must not backtrack. Each piece between two stars is searched once.
 */
export type Matcher = (text: string) => boolean;

/** V8 cannot compile much longer ones, and says so only at the first match. */
export const patternLengthMax = 2048;

export function wildcard(pattern: string): Matcher {
  if (!/[*?]/.test(pattern)) return (text) => text === pattern;
  const pieces = pattern.split("*").map((piece) => piece.replace(/[\\^$.+()[\]{}|/]/g, "\\$&").replaceAll("?", "."));
  const last = pieces.length - 1;
  const searches = pieces.map((piece, at) => new RegExp(at === last ? `${piece}$` : piece, at === 0 ? "suy" : "sug"));
  return (text) => {
    let offset = 0;
    for (const search of searches) {
      search.lastIndex = offset;
      if (!search.test(text)) return false;
      offset = search.lastIndex;
    }
    return true;
  };
}
