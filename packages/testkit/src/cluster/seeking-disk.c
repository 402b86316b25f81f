/*
 * seeking-disk IMAGE: mounts FUSE over the file IMAGE, which then answers as slowly as a hard disk.
 * It prints a line when it is ready, and ends when the file is unmounted.
 *
 * The disk serves one request after the other, and has no cache. Each request that does not
 * continue the last one pays for a seek and a part of a turn: 7,200 in a minute, and 180 MB/s.
 */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

enum { SEEK_US = 4000, TURN_US = 8333, BYTES_PER_US = 180, BYTES_MAX = 1 << 20 };

static int device, image;
static _Alignas(8) char request[BYTES_MAX + 4096], bytes[BYTES_MAX];
static const struct fuse_in_header *const header = (void *)request;

/* A negative length is an errno. */
static void reply(void *body, ssize_t length) {
  size_t size = length < 0 ? 0 : length;
  struct fuse_out_header out = {.len = sizeof out + size, .error = length < 0 ? length : 0, .unique = header->unique};
  if (writev(device, (struct iovec[]){{&out, sizeof out}, {body, size}}, 2) < 0 && errno != ENOENT) err(1, "reply");
}

static void move_head(uint64_t offset, uint32_t size) {
  static uint64_t head;
  usleep((offset == head ? 0 : SEEK_US + random() % TURN_US) + size / BYTES_PER_US);
  head = offset + size;
}

static void answer(const void *body) {
  switch (header->opcode) {
    case FUSE_INIT: {
      struct fuse_init_out out = {.major = 7, .minor = 31, .flags = FUSE_MAX_PAGES, .max_write = BYTES_MAX, .max_pages = BYTES_MAX / getpagesize()};
      return reply(&out, sizeof out);
    }
    case FUSE_GETATTR: {
      struct fuse_attr_out out = {.attr_valid = 3600, .attr = {.ino = 1, .mode = S_IFREG | 0600, .nlink = 1, .size = lseek(image, 0, SEEK_END)}};
      return reply(&out, sizeof out);
    }
    case FUSE_OPEN: {
      struct fuse_open_out out = {.open_flags = FOPEN_DIRECT_IO};
      return reply(&out, sizeof out);
    }
    case FUSE_READ: {
      const struct fuse_read_in *in = body;
      move_head(in->offset, in->size);
      ssize_t count = pread(image, bytes, in->size, in->offset);
      return reply(bytes, count < 0 ? -errno : count);
    }
    case FUSE_WRITE: {
      const struct fuse_write_in *in = body;
      struct fuse_write_out out = {.size = in->size};
      move_head(in->offset, in->size);
      return reply(&out, pwrite(image, in + 1, in->size, in->offset) == in->size ? (ssize_t)sizeof out : -EIO);
    }
    case FUSE_FORGET:
    case FUSE_INTERRUPT:
      return;
    default:
      return reply(NULL, -ENOSYS);
  }
}

int main(int count, char **words) {
  char options[80];
  if (count != 2) errx(2, "usage: seeking-disk IMAGE");
  if ((image = open(words[1], O_RDWR)) < 0) err(1, "%s", words[1]);
  if ((device = open("/dev/fuse", O_RDWR)) < 0) err(1, "/dev/fuse");
  snprintf(options, sizeof options, "fd=%d,rootmode=%o,user_id=0,group_id=0,allow_other", device, S_IFREG);
  if (mount("seeking-disk", words[1], "fuse", MS_NOSUID | MS_NODEV, options) < 0) err(1, "mount %s", words[1]);
  dprintf(STDOUT_FILENO, "ready\n");
  for (;;) {
    if (read(device, request, sizeof request) > 0) answer(header + 1);
    else if (errno != EINTR && errno != ENOENT) return errno != ENODEV;
  }
}
