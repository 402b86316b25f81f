/** The names that an administrator may give for principals of Kerberos. */

const charsMax = 255;
const shape = /^[^/@\\\p{C}]+(?:\/[^/@\\\p{C}]+)*@[^/@\\*\s\p{C}]+$/u;

/** Null for NAME@REALM. Each part of the name between slashes may have one `*`. */
export function principalProblem(text: string): string | null {
  if (text.length > charsMax) return `a principal has at most ${charsMax} characters`;
  if (!shape.test(text)) return `${JSON.stringify(text)} is not a principal with its realm, such as alice@EXAMPLE.COM`;
  return /\*[^/]*\*/.test(text) ? `${JSON.stringify(text)} has more than one * between two slashes` : null;
}
