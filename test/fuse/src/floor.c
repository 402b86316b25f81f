/*
 * A FUSE file system that does nothing. Its figures are the floor for any mount on this machine.
 *
 *     cc -O2 -o floor test/fuse/src/floor.c && sudo ./floor MOUNTPOINT DIRECTORY
 *
 * It shows 10,000 files in the directories a and b, and a file f that drops what is written to it.
 * Names of more than one letter do not exist. It pretends to create them, and forgets them at once.
 * It offers ACLs and has no write-back cache, as cfs. An fsync makes three durable writes at once
 * to files in DIRECTORY, as the journal does on six drives. It polls, and ends with its unmount.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/io_uring.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { ROOT = 1, DIRECTORY_A, DIRECTORY_B, FILE_F, NEW_DIRECTORIES = 1 << 20, NEW_FILES = 1 << 21 };
enum { FILES_EACH = 5000, COPIES = 3, FRAME_BYTES = 8192, JOURNAL_BYTES = 32 << 20, RING_SLOTS = 4, VALID_SECONDS = 3600 };

struct created {
  struct fuse_entry_out entry;
  struct fuse_open_out open;
};

static int device, ring, copies[COPIES];
static struct io_uring_params ring_layout;
static char *queues, *frames;
static struct io_uring_sqe *submissions;
static _Alignas(8) char request[(1 << 20) + 8192], page[1 << 20];
static struct fuse_in_header *const head = (void *)request;
static __u64 size_of_f, last_directory = NEW_DIRECTORIES, last_file = NEW_FILES;

static long must(long result, const char *what) {
  if (result < 0) err(1, "%s", what);
  return result;
}

static void open_journal(const char *directory) {
  ring = must(syscall(SYS_io_uring_setup, RING_SLOTS, &ring_layout), "io_uring_setup");
  queues = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, ring, IORING_OFF_SQ_RING);
  submissions = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, ring, IORING_OFF_SQES);
  frames = memset(aligned_alloc(4096, JOURNAL_BYTES), 1, JOURNAL_BYTES);
  for (int copy = 0; copy < COPIES; copy++) {
    copies[copy] = must(open(directory, O_TMPFILE | O_RDWR | O_DIRECT | O_DSYNC, 0600), directory);
    must(write(copies[copy], frames, JOURNAL_BYTES), directory);
  }
}

static void commit(void) {
  static unsigned tail;
  __u64 offset = (__u64)(tail / COPIES) * FRAME_BYTES % JOURNAL_BYTES;
  for (int copy = 0; copy < COPIES; copy++, tail++) {
    unsigned slot = tail % RING_SLOTS;
    submissions[slot] = (struct io_uring_sqe){.opcode = IORING_OP_WRITE, .fd = copies[copy], .addr = (__u64)frames, .len = FRAME_BYTES, .off = offset};
    ((unsigned *)(queues + ring_layout.sq_off.array))[slot] = slot;
  }
  *(unsigned *)(queues + ring_layout.sq_off.tail) = tail;
  must(syscall(SYS_io_uring_enter, ring, COPIES, COPIES, IORING_ENTER_GETEVENTS, NULL, 0), "io_uring_enter");
  *(unsigned *)(queues + ring_layout.cq_off.head) = tail;
}

static void reply(int error, void *body, size_t bytes) {
  struct fuse_out_header out = {sizeof out + bytes, -error, head->unique};
  if (writev(device, (struct iovec[]){{&out, sizeof out}, {body, bytes}}, 2) < 0 && errno != ENOENT) err(1, "a reply");
}
#define REPLY(type, ...) reply(0, &(struct type){__VA_ARGS__}, sizeof(struct type))

static struct fuse_entry_out entry_of(__u64 node) {
  struct fuse_attr attributes = {.ino = node, .size = node == FILE_F ? size_of_f : 4096, .nlink = 1};
  attributes.mode = node < FILE_F || (node > NEW_DIRECTORIES && node < NEW_FILES) ? S_IFDIR | 0755 : S_IFREG | 0644;
  return (struct fuse_entry_out){.nodeid = node, .entry_valid = VALID_SECONDS, .attr_valid = VALID_SECONDS, .attr = attributes};
}

static void list(const struct fuse_read_in *wanted) {
  int is_root = head->nodeid == ROOT;
  size_t bytes = 0;
  for (__u64 at = wanted->offset; at < (is_root ? 2 : FILES_EACH) && bytes + sizeof(struct fuse_direntplus) + 16 <= wanted->size; at++) {
    struct fuse_direntplus *one = (void *)(page + bytes);
    one->entry_out = entry_of(is_root ? DIRECTORY_A + at : head->nodeid * FILES_EACH + at);
    one->dirent = (struct fuse_dirent){.ino = one->entry_out.nodeid, .off = at + 1, .type = one->entry_out.attr.mode >> 12};
    one->dirent.namelen = is_root ? sprintf(one->dirent.name, "%c", 'a' + (int)at) : sprintf(one->dirent.name, "n%llu", at * 7919 % 100000);
    bytes += FUSE_DIRENTPLUS_SIZE(one);
  }
  reply(0, page, bytes);
}

static void answer(void *body) {
  struct fuse_write_in *written = body;
  struct fuse_entry_out entry;
  switch (head->opcode) {
  case FUSE_INIT:
    return REPLY(fuse_init_out, .major = 7, .minor = 31, .max_write = 1 << 20, .max_pages = 256,
                 .flags = FUSE_BIG_WRITES | FUSE_DO_READDIRPLUS | FUSE_POSIX_ACL | FUSE_HANDLE_KILLPRIV_V2 | FUSE_MAX_PAGES | FUSE_ATOMIC_O_TRUNC);
  case FUSE_LOOKUP:
    if (strlen(body) > 1) return reply(ENOENT, NULL, 0);
    entry = entry_of(*(char *)body == 'f' ? FILE_F : *(char *)body == 'a' ? DIRECTORY_A : DIRECTORY_B);
    return reply(0, &entry, sizeof entry);
  case FUSE_MKDIR:
    entry = entry_of(++last_directory);
    return reply(0, &entry, sizeof entry);
  case FUSE_CREATE:
    return REPLY(created, entry_of(++last_file), {.fh = 1, .open_flags = FOPEN_DIRECT_IO});
  case FUSE_FLUSH:
    // A pool must see the close of a writer, because that ends locks. ENOSYS would stop them all.
    return reply(head->nodeid > NEW_FILES ? 0 : ENOSYS, NULL, 0);
  case FUSE_GETATTR:
  case FUSE_SETATTR:
    return REPLY(fuse_attr_out, .attr_valid = VALID_SECONDS, .attr = entry_of(head->nodeid).attr);
  case FUSE_OPEN:
  case FUSE_OPENDIR:
    if (((struct fuse_open_in *)body)->flags & O_TRUNC) size_of_f = 0;
    return REPLY(fuse_open_out, .fh = 1);
  case FUSE_WRITE:
    if (written->offset + written->size > size_of_f) size_of_f = written->offset + written->size;
    return REPLY(fuse_write_out, .size = written->size);
  case FUSE_FSYNC:
    commit();
    return reply(0, NULL, 0);
  case FUSE_GETXATTR:
    return reply(strcmp((char *)body + sizeof(struct fuse_getxattr_in), "security.selinux") == 0 ? EOPNOTSUPP : ENODATA, NULL, 0);
  case FUSE_READDIRPLUS:
    return list(body);
  case FUSE_FORGET:
  case FUSE_BATCH_FORGET:
    return;
  default:
    return reply(ENOSYS, NULL, 0);
  }
}

int main(int count, char **arguments) {
  if (count != 3) errx(2, "usage: floor MOUNTPOINT DIRECTORY");
  open_journal(arguments[2]);
  device = must(open("/dev/fuse", O_RDWR | O_NONBLOCK), "/dev/fuse");
  sprintf(page, "fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions", device);
  must(mount("floor", arguments[1], "fuse", 0, page), arguments[1]);
  for (;;) {
    if (read(device, request, sizeof request) >= 0) answer(head + 1);
    else if (errno == EAGAIN) sched_yield();
    else return errno != ENODEV;
  }
}
