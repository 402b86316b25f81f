/** The verbs for orchestrators, over HTTP and NATS. */
export { httpApi } from "./http-api.ts";
export { serveNats } from "./nats-api.ts";
export { volumeVerbs } from "./verbs.ts";
export type { CallVerb, Failure, Verb, VerbRequest, VerbResults } from "./verbs.ts";
