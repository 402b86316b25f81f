/** Runs before each test file: properties draw the same cases each time, except with CFS_LONG=1. */
import fc from "fast-check";

if (process.env["CFS_LONG"] !== "1") fc.configureGlobal({ seed: 1 });
