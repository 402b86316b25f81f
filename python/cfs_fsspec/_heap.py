"""Keeps the memory of one batch for the next.

glibc gives a freed batch back to the kernel, and the next one then pays a fault for each page. That
costs three times as much as the copy. But once a program has freed one large block, glibc keeps
twice that size (M_MMAP_THRESHOLD in mallopt(3)). A large array of numpy has the same effect, and a
threshold that the user has set stays as it is.
"""

# glibc ignores a block of 32 MiB or more.
_BLOCK_BYTES_MAX = 31 << 20

_block_bytes = 128 << 10


def keep_for_next(batch_bytes: int) -> None:
    global _block_bytes
    if _block_bytes < min(batch_bytes, _BLOCK_BYTES_MAX):
        _block_bytes = min(2 * batch_bytes, _BLOCK_BYTES_MAX)
        # Its pages are never touched.
        bytes(_block_bytes)
