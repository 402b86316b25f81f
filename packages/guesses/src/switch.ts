/** With CFS_GUESSES=off a process makes no guess. Tests show so that no result depends on one. */
export const guesses: { areOn: boolean } = { areOn: process.env["CFS_GUESSES"] !== "off" };
