/** For tests only: the conformance suite of sessions. */
export { sessionSuite } from "./session-suite.ts";
export { SuiteMount } from "./suite-mount.ts";
