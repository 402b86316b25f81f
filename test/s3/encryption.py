"""boto3 with SSE-C and aws:kms. The arguments are the endpoint, and a file to store in `box`."""
import base64
import hashlib
import io
import sys
import urllib.request
from pathlib import Path

import boto3
import urllib3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config

s3 = boto3.client("s3", endpoint_url=sys.argv[1], region_name="us-east-1", config=Config(signature_version="s3v4"))
content = Path(sys.argv[2]).read_bytes()
odd = TransferConfig(multipart_threshold=5 << 20, multipart_chunksize=(5 << 20) + 13)
key = b"k" * 32
customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": key}
named = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "photos"}


def fetch(name, extra):
    into = io.BytesIO()
    s3.download_fileobj("box", name, into, ExtraArgs=extra, Config=odd)
    return into.getvalue()


s3.upload_file(sys.argv[2], "box", "customer", ExtraArgs=dict(customer), Config=odd)
source = {f"CopySource{name}": value for name, value in customer.items()}
s3.copy({"Bucket": "box", "Key": "customer"}, "box", "named", ExtraArgs={**named, **source}, Config=odd)
assert fetch("customer", customer) == fetch("named", {}) == content
assert urllib.request.urlopen(s3.generate_presigned_url("get_object", {"Bucket": "box", "Key": "named"})).read() == content

prefix = "x-amz-server-side-encryption"
customer_fields = {
    f"{prefix}-customer-algorithm": "AES256",
    f"{prefix}-customer-key": base64.b64encode(key).decode(),
    f"{prefix}-customer-key-MD5": base64.b64encode(hashlib.md5(key).digest()).decode(),
}
named_fields = {prefix: "aws:kms", f"{prefix}-aws-kms-key-id": "photos"}
for fields, extra, claim in ((customer_fields, customer, "SSECustomerKeyMD5"), (named_fields, {}, "SSEKMSKeyId")):
    form = s3.generate_presigned_post("box", "form", dict(fields), [{name: value} for name, value in fields.items()])
    assert urllib3.request("POST", form["url"], fields={**form["fields"], "file": ("name", b"by form")}).status == 204
    assert fetch("form", extra) == b"by form"
    assert claim in s3.head_object(Bucket="box", Key="form", **extra)
