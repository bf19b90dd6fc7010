// A library for LD_PRELOAD. While the file named by HANG_FILE exists, writes and syncs block on all paths that begin with its content.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

static bool hangs(int fd) {
  char prefix[4096], link[64], path[4096];
  int control = open(getenv("HANG_FILE"), O_RDONLY);
  if (control < 0) return false;
  ssize_t length = read(control, prefix, sizeof prefix);
  close(control);
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return length > 0 && readlink(link, path, sizeof path) >= length && memcmp(path, prefix, length) == 0;
}

#define WRAP(result, name, parameters, arguments)              \
  result name parameters {                                     \
    while (hangs(fd)) usleep(50'000);                          \
    return ((typeof(name) *)dlsym(RTLD_NEXT, #name))arguments; \
  }

WRAP(int, fsync, (int fd), (fd))
WRAP(int, fdatasync, (int fd), (fd))
WRAP(ssize_t, pwrite, (int fd, const void *bytes, size_t length, off_t offset), (fd, bytes, length, offset))
WRAP(ssize_t, pwrite64, (int fd, const void *bytes, size_t length, off64_t offset), (fd, bytes, length, offset))
