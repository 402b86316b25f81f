"""Round trips of clients in Python. The arguments are the client, and the buckets on a mount."""
import io
import os
import sys
import urllib.request
from pathlib import Path


def with_boto3(buckets):
    import boto3
    from botocore.config import Config

    s3 = boto3.client("s3")
    s3.create_bucket(Bucket="boto")
    s3.put_bucket_versioning(Bucket="boto", VersioningConfiguration={"Status": "Enabled"})
    key = {"Bucket": "boto", "Key": "a b/ü+%"}
    first = s3.put_object(**key, Body=b"first")["VersionId"]
    assert s3.head_object(**key)["ServerSideEncryption"] == "AES256"
    large = os.urandom(9 << 20)
    s3.upload_fileobj(io.BytesIO(large), **key)
    assert (buckets / "boto" / key["Key"]).read_bytes() == large
    assert s3.get_object(**key)["Body"].read() == large
    for version in (None, "s3", "s3v4"):
        signer = boto3.client("s3", config=Config(signature_version=version))
        url = signer.generate_presigned_url("get_object", {**key, "VersionId": first, "ResponseContentDisposition": "ü; a=b&c"})
        assert urllib.request.urlopen(url).read() == b"first"
        url = signer.generate_presigned_url("put_object", {**key, "ContentType": "a/b", "Metadata": {"note": "n"}})
        urllib.request.urlopen(urllib.request.Request(url, b"by URL", {"Content-Type": "a/b", "x-amz-meta-note": "n"}, method="PUT"))
        assert signer.head_object(**key)["Metadata"] == {"note": "n"}
        assert signer.list_objects_v2(Bucket="boto")["KeyCount"] == 1
        assert signer.get_object_tagging(**key)["TagSet"] == []
        assert signer.get_bucket_versioning(Bucket="boto")["Status"] == "Enabled"
    bucket = boto3.resource("s3").Bucket("boto")
    bucket.object_versions.delete()
    bucket.delete()


def with_pyarrow(buckets):
    import pyarrow
    from pyarrow import dataset, fs, parquet

    s3 = fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1", allow_bucket_creation=True)
    s3.create_dir("arrow")
    table = pyarrow.table({"number": range(1000), "group": ["x y", "z"] * 500})
    dataset.write_dataset(table, "arrow/set", format="parquet", partitioning=["group"], partitioning_flavor="hive", filesystem=s3)
    assert parquet.read_table(buckets / "arrow/set").sort_by("number")["number"] == table["number"]
    parquet.write_table(table, buckets / "arrow/mount.parquet")
    assert parquet.read_table("arrow/mount.parquet", filesystem=s3) == table


def with_mountpoint(buckets):
    from s3torchconnectorclient._mountpoint_s3_client import MountpointS3Client

    s3 = MountpointS3Client(region="us-east-1", endpoint=os.environ["AWS_ENDPOINT_URL"])
    contents = {"a/empty": b"", "a/ü +": b"small", "large": os.urandom(9 << 20)}
    for key, content in contents.items():
        upload = s3.put_object("mountpoint", key)
        upload.write(content)
        upload.close()
        assert (buckets / "mountpoint" / key).read_bytes() == content
        assert b"".join(s3.get_object("mountpoint", key)) == content
    pages = s3.list_objects("mountpoint", max_keys=2)
    assert [entry.key for page in pages for entry in page.object_info] == list(contents)


{"boto3": with_boto3, "pyarrow": with_pyarrow, "mountpoint": with_mountpoint}[sys.argv[1]](Path(sys.argv[2]))
