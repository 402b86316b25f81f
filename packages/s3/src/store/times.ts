/** Times in milliseconds since 1970, as rules, locks and signatures count them. */

export const dayMs = 86_400_000;
