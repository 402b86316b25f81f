/*
 * Inode flags: chattr(1), ioctl_iflags(2); and the birth time, statx(2). Immutable and append-only
 * bind root too, and those who have the file open.
 */
#include "harness.h"
#include <linux/fs.h>
#include <sys/ioctl.h>

static int flags_of(const char *path) {
  int fd = open_or_fail(path, O_RDONLY), flags = 0;
  if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) skip("this file system has no inode flags: %s", strerror(errno));
  OK(close(fd));
  return flags;
}

static int set_flags(const char *path, int flags) {
  int fd = open_or_fail(path, O_RDONLY);
  int result = ioctl(fd, FS_IOC_SETFLAGS, &flags), error = errno;
  close(fd);
  errno = error;
  return result;
}

/* SEALED(path, flag) { … } runs the block in a child while the file has the flag, which goes
 * whatever becomes of the child. */
static bool enter_sealed(const char *path, int flag) {
  int flags = flags_of(path);
  OK(set_flags(path, flags | flag));
  pid_t pid = fork_child();
  if (pid == 0) return true;
  siginfo_t info;
  while (waitid(P_PID, pid, &info, WEXITED | WNOWAIT) != 0 && errno == EINTR) continue;
  OK(set_flags(path, flags & ~flag));
  join_child(pid);
  return false;
}
#define SEALED(path, flag) for (bool inside = enter_sealed(path, flag); inside; leave_child())

static void check_names_and_attributes_stay(const char *path) {
  ERR(EPERM, unlink(path));
  ERR(EPERM, rename(path, "elsewhere"));
  ERR(EPERM, rename("other", path));
  ERR(EPERM, link(path, "linked"));
  ERR(EPERM, chmod(path, 0600));
  ERR(EPERM, chown(path, ALICE, ALICE));
  ERR(EPERM, utimensat(AT_FDCWD, path, (struct timespec[]){{1, 0}, {1, 0}}, 0));
  ERR(EPERM, setxattr(path, "user.a", "1", 1, 0));
  ERR(EPERM, removexattr(path, "user.old"));
  ERR(EPERM, truncate(path, 1));
}

CASE("inode-flags/immutable-file") {
  make_text("file", "text");
  make_file("other", 0644);
  OK(setxattr("file", "user.old", "1", 1, 0));
  SEALED("file", FS_IMMUTABLE_FL) {
    TRUE(flags_of("file") & FS_IMMUTABLE_FL);
    check_names_and_attributes_stay("file");
    ERR(EPERM, utimensat(AT_FDCWD, "file", NULL, 0));
    ERR(EPERM, open("file", O_WRONLY));
    ERR(EPERM, open("file", O_WRONLY | O_APPEND));
    ERR(EPERM, open("file", O_RDONLY | O_TRUNC));
    check_text("file", "text");
  }
  OK(unlink("file"));
}

static void immutable_while_open(const void *argument) {
  size_t size = *(const size_t *)argument;
  int fd = OK(open("file", O_RDWR | O_CREAT, 0644));
  write_pattern(fd, 0, size, 1);
  SEALED("file", FS_IMMUTABLE_FL) {
    for (int round = 0; round < 3; round++) {
      ERR(EPERM, write(fd, "x", 1));
      ERR(EPERM, pwrite(fd, "x", 1, 0));
      ERR(EPERM, ftruncate(fd, 1));
      ERR(EPERM, fallocate(fd, 0, 0, 100));
      /* Asking for attributes and reading at the end are no writes. */
      EQ(size_of("file"), size);
      EQ(OK(lseek(fd, 0, SEEK_END)), size);
      char byte;
      EQ(OK(pread(fd, &byte, 1, size)), 0);
    }
    OK(fsync(fd));
    check_pattern(fd, 0, size, 1);
  }
  EQ(OK(write(fd, "x", 1)), 1);
  OK(fsync(fd));
}
static const size_t sizes[] = {10, 100000};
AT_START(add_immutable_while_open) {
  for (size_t i = 0; i < 2; i++) add_case_named(immutable_while_open, &sizes[i], "inode-flags/immutable-while-%zu-bytes-are-open", sizes[i]);
}

CASE("inode-flags/append-only-file") {
  make_text("file", "one");
  make_file("other", 0644);
  OK(setxattr("file", "user.old", "1", 1, 0));
  SEALED("file", FS_APPEND_FL) {
    check_names_and_attributes_stay("file");
    ERR(EPERM, open("file", O_WRONLY));
    ERR(EPERM, open("file", O_WRONLY | O_APPEND | O_TRUNC));
    int fd = open_or_fail("file", O_RDWR | O_APPEND);
    EQ(OK(write(fd, " two", 4)), 4);
    EQ(OK(write(fd, " three", 6)), 6);
    check_text("file", "one two three");
    ERR(EPERM, ftruncate(fd, 3));
    ERR(EPERM, fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 1));
    OK(fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 100));
    OK(utimensat(AT_FDCWD, "file", NULL, 0));
    /* ext4 refuses to take the flag of the descriptor away; a FUSE server is not asked, but refuses
     * the write. */
    if (fcntl(fd, F_SETFL, 0) == 0) ERR(EPERM, pwrite(fd, "X", 1, 0));
    OK(fsync(fd));
    check_text("file", "one two three");
  }
}

CASE("inode-flags/directories") {
  make_dir("directory", 0755);
  make_file("directory/file", 0644);
  make_file("outside", 0644);
  SEALED("directory", FS_IMMUTABLE_FL) {
    ERR(EPERM, open("directory/new", O_CREAT | O_WRONLY, 0644));
    ERR(EPERM, mkdir("directory/new", 0755));
    ERR(EPERM, rename("outside", "directory/new"));
    ERR(EPERM, link("outside", "directory/new"));
    ERR(EPERM, unlink("directory/file"));
    ERR(EPERM, rmdir("directory"));
    make_text("directory/file", "files in it may change");
  }
  SEALED("directory", FS_APPEND_FL) {
    make_file("directory/new", 0644);
    OK(link("outside", "directory/linked"));
    ERR(EPERM, unlink("directory/new"));
    ERR(EPERM, rename("directory/file", "moved"));
  }
}

CASE("inode-flags/who-may-set-them") {
  make_file_of("file", ALICE, ALICE, 0666);
  int flags = flags_of("file");
  AS(BOB, BOB) { ERR2(EPERM, EACCES, set_flags("file", flags | FS_NODUMP_FL)); }
  AS(ALICE, ALICE) {
    OK(set_flags("file", flags | FS_NODUMP_FL));
    ERR(EPERM, set_flags("file", flags | FS_NODUMP_FL | FS_IMMUTABLE_FL));
    ERR(EPERM, set_flags("file", flags | FS_NODUMP_FL | FS_APPEND_FL));
  }
  EQ(flags_of("file"), flags | FS_NODUMP_FL);
}

CASE("inode-flags/move-the-change-time") {
  make_file("file", 0644);
  make_dir("directory", 0755);
  const char *paths[] = {"file", "directory"};
  for (size_t i = 0; i < 2; i++) {
    int flags = flags_of(paths[i]);
    struct stat before = stat_of(paths[i]);
    tick();
    OK(set_flags(paths[i], flags | FS_NODUMP_FL));
    TRUE(compare_times(stat_of(paths[i]).st_ctim, before.st_ctim) > 0);
  }
}

CASE("inode-flags/hints-are-inherited") {
  make_dir("directory", 0755);
  OK(set_flags("directory", flags_of("directory") | FS_NODUMP_FL | FS_NOATIME_FL));
  make_file("directory/file", 0644);
  make_dir("directory/below", 0755);
  EQ(flags_of("directory/file") & (FS_NODUMP_FL | FS_NOATIME_FL), FS_NODUMP_FL | FS_NOATIME_FL);
  EQ(flags_of("directory/below") & (FS_NODUMP_FL | FS_NOATIME_FL), FS_NODUMP_FL | FS_NOATIME_FL);
}

CASE("inode-flags/the-other-interface") {
  make_file("file", 0644);
  OK(set_flags("file", flags_of("file") | FS_NODUMP_FL));
  int fd = open_or_fail("file", O_RDONLY);
  struct fsxattr attributes;
  OK(ioctl(fd, FS_IOC_FSGETXATTR, &attributes));
  EQ(attributes.fsx_xflags & FS_XFLAG_NODUMP, FS_XFLAG_NODUMP);
  attributes.fsx_xflags = (attributes.fsx_xflags & ~FS_XFLAG_NODUMP) | FS_XFLAG_NOATIME;
  OK(ioctl(fd, FS_IOC_FSSETXATTR, &attributes));
  EQ(flags_of("file") & (FS_NODUMP_FL | FS_NOATIME_FL), FS_NOATIME_FL);
  attributes.fsx_projid = 5;
  ERR2(EOPNOTSUPP, EINVAL, ioctl(fd, FS_IOC_FSSETXATTR, &attributes));
}

CASE("inode-flags/no-access-times") {
  make_text("file", "text");
  OK(set_flags("file", flags_of("file") | FS_NOATIME_FL));
  OK(utimensat(AT_FDCWD, "file", (struct timespec[]){{1, 0}, {2, 0}}, 0));
  check_text("file", "text");
  EQ(stat_of("file").st_atim.tv_sec, 1);
}

CASE("times/birth-stays") {
  struct timespec before;
  OK(clock_gettime(CLOCK_REALTIME_COARSE, &before));
  make_file("file", 0644);
  struct statx first, second;
  OK(statx(AT_FDCWD, "file", 0, STATX_BTIME, &first));
  if (!(first.stx_mask & STATX_BTIME)) {
    if (!kernel_is_at_least(6, 6)) skip("FUSE has birth times since Linux 6.6");
    FAIL("no birth time");
  }
  TRUE(first.stx_btime.tv_sec >= before.tv_sec);
  tick();
  make_text("file", "text");
  OK(utimensat(AT_FDCWD, "file", (struct timespec[]){{1, 0}, {1, 0}}, 0));
  OK(statx(AT_FDCWD, "file", AT_STATX_FORCE_SYNC, STATX_BTIME, &second));
  TRUE(first.stx_btime.tv_sec == second.stx_btime.tv_sec && first.stx_btime.tv_nsec == second.stx_btime.tv_nsec);
}
