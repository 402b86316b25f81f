/*
 * A FUSE file system that does nothing. Its figures are the floor for any mount on this machine.
 *
 *     cc -O2 -pthread -o floor test/fuse/src/floor.c && sudo ./floor MOUNTPOINT DIRECTORY [WAY]
 *
 * It shows 10,000 files in the directories a and b, and a file f that drops what is written to it.
 * Names of more than one letter do not exist. It pretends to create them, and forgets them at once.
 * It offers ACLs and has no write-back cache, as cfs. An fsync makes three durable writes at once
 * to files in DIRECTORY, as the journal does on six drives. It polls, and ends with its unmount.
 *
 * WAY says who answers (docs/adr/0041-fuse-on-the-event-loop.md):
 *
 *     loop    the main thread, from /dev/fuse. This is the default, and what cfs does.
 *     rings   a thread on each core, over io_uring. They answer everything.
 *     tables  the same threads, but only LOOKUP, GETATTR, GETXATTR and READ. They hand the other
 *             requests to the main thread, which stands for an event loop.
 *
 * The last two need Y in /sys/module/fuse/parameters/enable_uring.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/io_uring.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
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

/* FUSE over io_uring (Linux 6.14), which older headers lack. */
enum { OVER_IO_URING_IN_FLAGS2 = 1 << 9, REGISTER = 1, COMMIT_AND_FETCH = 2, SLOTS_EACH = 32, CORES_MAX = 64 };

struct ring_header {
  char in_out[128], operation[128];
  __u64 flags, commit_id;
  __u32 payload_bytes, padding[3];
};

struct slot {
  struct ring_header header;
  struct iovec buffers[2];
};

/* A bit of `handed` or `answered` is a slot on its way to the main thread, or back. */
struct queue {
  _Alignas(64) atomic_uint handed, answered;
  struct slot slots[SLOTS_EACH];
  int ring;
  struct io_uring_params layout;
  char *shared;
  struct io_uring_sqe *submissions;
};

static enum { LOOP, RINGS, TABLES } way;
static struct queue core_queues[CORES_MAX];
/* Null while the request came from /dev/fuse. */
static _Thread_local struct slot *answering;
static int device, ring, copies[COPIES];
static struct io_uring_params ring_layout;
static char *queues, *frames;
static struct io_uring_sqe *submissions;
static _Thread_local _Alignas(8) char request[(1 << 20) + 8192], page[1 << 20];
static _Thread_local struct fuse_in_header *head;
static _Atomic __u64 size_of_f, last_directory = NEW_DIRECTORIES, last_file = NEW_FILES;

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
  static pthread_mutex_t journal = PTHREAD_MUTEX_INITIALIZER;
  pthread_mutex_lock(&journal);
  __u64 offset = (__u64)(tail / COPIES) * FRAME_BYTES % JOURNAL_BYTES;
  for (int copy = 0; copy < COPIES; copy++, tail++) {
    unsigned slot = tail % RING_SLOTS;
    submissions[slot] = (struct io_uring_sqe){.opcode = IORING_OP_WRITE, .fd = copies[copy], .addr = (__u64)frames, .len = FRAME_BYTES, .off = offset};
    ((unsigned *)(queues + ring_layout.sq_off.array))[slot] = slot;
  }
  *(unsigned *)(queues + ring_layout.sq_off.tail) = tail;
  must(syscall(SYS_io_uring_enter, ring, COPIES, COPIES, IORING_ENTER_GETEVENTS, NULL, 0), "io_uring_enter");
  *(unsigned *)(queues + ring_layout.cq_off.head) = tail;
  pthread_mutex_unlock(&journal);
}

static void reply(int error, void *body, size_t bytes) {
  struct fuse_out_header out = {sizeof out + bytes, -error, head->unique};
  if (answering != NULL) {
    memcpy(answering->header.in_out, &out, sizeof out);
    if (bytes > 0) memcpy(answering->buffers[1].iov_base, body, bytes);
    answering->header.payload_bytes = bytes;
  } else if (writev(device, (struct iovec[]){{&out, sizeof out}, {body, bytes}}, 2) < 0 && errno != ENOENT) err(1, "a reply");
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
                 .flags2 = way == LOOP ? 0 : OVER_IO_URING_IN_FLAGS2,
                 .flags = FUSE_INIT_EXT | FUSE_BIG_WRITES | FUSE_DO_READDIRPLUS | FUSE_POSIX_ACL | FUSE_HANDLE_KILLPRIV_V2 | FUSE_MAX_PAGES | FUSE_ATOMIC_O_TRUNC);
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
  case FUSE_READ:
    return reply(0, page, ((struct fuse_read_in *)body)->size);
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

static void answer_slot(struct slot *slot) {
  memcpy(request, slot->header.in_out, sizeof *head);
  size_t fixed_bytes = head->len - sizeof *head - slot->header.payload_bytes;
  memcpy(head + 1, slot->header.operation, fixed_bytes);
  if (head->opcode != FUSE_WRITE) memcpy((char *)(head + 1) + fixed_bytes, slot->buffers[1].iov_base, slot->header.payload_bytes);
  answering = slot;
  answer(head + 1);
  answering = NULL;
}

static int is_in_a_table(const struct slot *slot) {
  __u32 opcode = ((const struct fuse_in_header *)slot->header.in_out)->opcode;
  return opcode == FUSE_LOOKUP || opcode == FUSE_GETATTR || opcode == FUSE_GETXATTR || opcode == FUSE_READ;
}

static atomic_uint *word(struct queue *queue, unsigned offset) { return (atomic_uint *)(queue->shared + offset); }

/* A submission has 128 bytes. Its command is | flags 8 | commit id 8 | queue 2 |. */
static void submit(struct queue *queue, unsigned number, int command) {
  struct slot *slot = &queue->slots[number];
  unsigned tail = *word(queue, queue->layout.sq_off.tail), at = tail % SLOTS_EACH;
  struct io_uring_sqe *submission = &queue->submissions[2 * at];
  *submission = (struct io_uring_sqe){
      .opcode = IORING_OP_URING_CMD, .fd = device, .cmd_op = command, .addr = (__u64)slot->buffers, .len = 2, .user_data = number};
  memcpy((char *)submission + 48, (__u64[]){0, slot->header.commit_id, queue - core_queues}, 24);
  word(queue, queue->layout.sq_off.array)[at] = at;
  *word(queue, queue->layout.sq_off.tail) = tail + 1;
}

static void open_queue(struct queue *queue) {
  cpu_set_t core = {0};
  CPU_SET(queue - core_queues, &core);
  must(sched_setaffinity(0, sizeof core, &core), "sched_setaffinity");
  queue->layout.flags = IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN;
  queue->ring = must(syscall(SYS_io_uring_setup, SLOTS_EACH, &queue->layout), "io_uring_setup");
  queue->shared = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, queue->ring, IORING_OFF_SQ_RING);
  queue->submissions = mmap(NULL, 128 * SLOTS_EACH, PROT_READ | PROT_WRITE, MAP_SHARED, queue->ring, IORING_OFF_SQES);
  for (unsigned number = 0; number < SLOTS_EACH; number++) {
    struct slot *slot = &queue->slots[number];
    slot->buffers[0] = (struct iovec){&slot->header, sizeof slot->header};
    slot->buffers[1] = (struct iovec){aligned_alloc(4096, 1 << 20), 1 << 20};
    submit(queue, number, REGISTER);
  }
}

/* It sleeps in its ring, but polls while the main thread has a request. So no hand-over wakes. */
static void *serve_core(void *argument) {
  struct queue *queue = argument;
  head = (void *)request;
  open_queue(queue);
  struct io_uring_cqe *completions = (void *)(queue->shared + queue->layout.cq_off.cqes);
  atomic_uint *first = word(queue, queue->layout.cq_off.head);
  for (unsigned away = 0;;) {
    if (away != 0 && queue->answered == 0) sched_yield();
    unsigned answered = atomic_exchange(&queue->answered, 0);
    away &= ~answered;
    for (; answered != 0; answered &= answered - 1) submit(queue, __builtin_ctz(answered), COMMIT_AND_FETCH);
    unsigned count = *word(queue, queue->layout.sq_off.tail) - *word(queue, queue->layout.sq_off.head);
    syscall(SYS_io_uring_enter, queue->ring, count, away == 0, IORING_ENTER_GETEVENTS, NULL, 0);
    for (; *first != *word(queue, queue->layout.cq_off.tail); ++*first) {
      struct io_uring_cqe *done = &completions[*first % queue->layout.cq_entries];
      if (done->res == -ENOTCONN || done->res == -ECONNABORTED) return NULL;
      if (done->res < 0) errx(1, "FUSE over io_uring: %s", strerror(-done->res));
      if (way == TABLES && !is_in_a_table(&queue->slots[done->user_data])) {
        away |= 1u << done->user_data;
        queue->handed |= 1u << done->user_data;
      } else {
        answer_slot(&queue->slots[done->user_data]);
        submit(queue, done->user_data, COMMIT_AND_FETCH);
      }
    }
  }
}

static void answer_handed(struct queue *queue) {
  if (queue->handed == 0) return;
  for (unsigned handed = atomic_exchange(&queue->handed, 0); handed != 0; handed &= handed - 1) {
    answer_slot(&queue->slots[__builtin_ctz(handed)]);
    queue->answered |= handed & -handed;
  }
}

/* Answers one request from /dev/fuse. Returns 0 when none waits. */
static int serve_device(void) {
  if (read(device, request, sizeof request) >= 0) return answer(head + 1), 1;
  if (errno != EAGAIN) exit(errno != ENODEV);
  return 0;
}

/* INIT and FORGET still come from /dev/fuse. */
static void serve_rings(void) {
  long cores = sysconf(_SC_NPROCESSORS_CONF);
  if (cores > CORES_MAX) errx(2, "more than %d cores", CORES_MAX);
  while (!serve_device()) sched_yield();
  for (int core = 0; core < cores; core++) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, serve_core, &core_queues[core]) != 0) errx(1, "cannot start a thread");
  }
  for (unsigned turn = 0;; turn++) {
    for (int core = 0; core < cores; core++) answer_handed(&core_queues[core]);
    if (way == RINGS || turn % 1024 == 0) while (serve_device()) continue;
    if (way == RINGS) usleep(100000);
    else sched_yield();
  }
}

int main(int count, char **arguments) {
  const char *name = count == 4 ? arguments[3] : "loop";
  way = strcmp(name, "rings") == 0 ? RINGS : strcmp(name, "tables") == 0 ? TABLES : LOOP;
  if (count < 3 || count > 4 || (way == LOOP && strcmp(name, "loop") != 0))
    errx(2, "usage: floor MOUNTPOINT DIRECTORY [loop|rings|tables]");
  head = (void *)request;
  open_journal(arguments[2]);
  device = must(open("/dev/fuse", O_RDWR | O_NONBLOCK), "/dev/fuse");
  sprintf(page, "fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions", device);
  must(mount("floor", arguments[1], "fuse", 0, page), arguments[1]);
  if (way != LOOP) serve_rings();
  for (;;) if (!serve_device()) sched_yield();
}
