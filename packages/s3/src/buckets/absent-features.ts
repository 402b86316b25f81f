/**
 * Features of AWS that no bucket has here. Tools read them all when they inspect a bucket, and turn
 * them off when they apply a template. They get the answers of a bucket without the feature.
 */
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import type { OperationName } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import type { S3ErrorCode } from "../http/s3-error.ts";
import { ownBucket } from "../rules/setting-operations.ts";
import type { Store } from "../store/store.ts";
import { readXml } from "../xml/xml-reader.ts";
import { xmlResponse } from "../xml/xml-writer.ts";

type Answer = (request: S3Request) => S3Response | Promise<S3Response>;

function missing(code: S3ErrorCode, feature: string): Answer {
  return ({ bucket }) => {
    throw new S3Error(code, `The bucket has no ${feature}.`, { fields: { BucketName: bucket } });
  };
}

function emptyList(root: string): Answer {
  return () => xmlResponse(root, { IsTruncated: false });
}

/** Accepts only the document that turns the feature off. */
function turnOff(root: string, element: string, off: string): Answer {
  return async (request) => {
    const wanted = (await readXml(request, root)).only(element).text(element) ?? off;
    if (wanted === off) return {};
    throw new S3Error("NotImplemented", `The gateway implements only the ${element} ${off} in ${root}.`);
  };
}

async function turnOffLogging(request: S3Request): Promise<S3Response> {
  (await readXml(request, "BucketLoggingStatus")).only();
  return {};
}

const answers: readonly (readonly [OperationName, Answer])[] = [
  ["GetBucketWebsite", missing("NoSuchWebsiteConfiguration", "website configuration")],
  ["DeleteBucketWebsite", () => ({ status: 204 })],
  ["GetBucketReplication", missing("ReplicationConfigurationNotFoundError", "replication configuration")],
  ["DeleteBucketReplication", () => ({ status: 204 })],
  ["GetBucketLogging", () => xmlResponse("BucketLoggingStatus", {})],
  ["PutBucketLogging", turnOffLogging],
  ["GetBucketAccelerateConfiguration", () => xmlResponse("AccelerateConfiguration", {})],
  ["PutBucketAccelerateConfiguration", turnOff("AccelerateConfiguration", "Status", "Suspended")],
  ["PutBucketRequestPayment", turnOff("RequestPaymentConfiguration", "Payer", "BucketOwner")],
  ["ListBucketAnalyticsConfigurations", emptyList("ListBucketAnalyticsConfigurationResult")],
  ["ListBucketIntelligentTieringConfigurations", emptyList("ListBucketIntelligentTieringConfigurationsOutput")],
  ["ListBucketInventoryConfigurations", emptyList("ListInventoryConfigurationsResult")],
  ["ListBucketMetricsConfigurations", emptyList("ListMetricsConfigurationsResult")],
];

export function absentFeatureOperations(store: Store): Operation[] {
  return answers.map(([name, answer]) => ({
    name,
    async handle(request) {
      await ownBucket(store, request);
      return answer(request);
    },
  }));
}
