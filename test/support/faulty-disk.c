/*
 * A library for LD_PRELOAD. It makes syncs and synchronous writes hang while the file "hang" exists
 * in the directory $FAULTY_DISK, and fail while the file "fail" exists there.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_set(const char *fault) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s", getenv("FAULTY_DISK"), fault);
  return access(path, F_OK) == 0;
}

/* Returns whether the disk carries out an operation on the descriptor. */
static int works(int descriptor) {
  struct stat status;
  if (fstat(descriptor, &status) != 0 || !S_ISREG(status.st_mode)) return 1;
  while (is_set("hang")) usleep(10000);
  if (!is_set("fail")) return 1;
  errno = EIO;
  return 0;
}

int fsync(int descriptor) { return works(descriptor) ? syscall(SYS_fsync, descriptor) : -1; }

int fdatasync(int descriptor) {
  return works(descriptor) ? syscall(SYS_fdatasync, descriptor) : -1;
}

ssize_t pwrite64(int descriptor, const void *bytes, size_t count, off64_t position) {
  if ((fcntl(descriptor, F_GETFL) & O_DSYNC) != 0 && !works(descriptor)) return -1;
  return syscall(SYS_pwrite64, descriptor, bytes, count, position);
}

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t position) {
  return pwrite64(descriptor, bytes, count, position);
}
