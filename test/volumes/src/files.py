"""Writes numbered files with fsync, or checks them. ACKS gets one byte for each that is synced.

usage: files.py write|check DIRECTORY ACKS
"""
import os
import sys

mode, directory, acks = sys.argv[1:]
os.chdir(directory)
KEPT = 40
count = os.path.getsize(acks)


def content(number):
    return (b"%9d " % number) * (1 + number * 7919 % 20000)


def store(name, data):
    file = os.open(name, os.O_WRONLY | os.O_CREAT)
    assert os.write(file, data) == len(data)
    os.fsync(file)
    os.close(file)


if mode == "check":
    for number in range(max(0, count - KEPT), count):
        assert open(str(number), "rb").read() == content(number), f"file {number} is wrong"
    assert int(open("counter", "rb").read()) >= count - 1, "an overwrite is lost"
    sys.exit()

parent = os.open(".", os.O_RDONLY)
with open(acks, "ab", buffering=0) as report:
    while True:
        store(str(count), content(count))
        store("counter", b"%9d" % count)
        os.fsync(parent)
        report.write(b".")
        if os.path.exists(str(count - KEPT)):
            os.unlink(str(count - KEPT))
        count += 1
