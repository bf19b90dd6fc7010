// A library for LD_PRELOAD. While the file named by HANG_FILE exists, system calls block on all paths that begin with its first line. A
// second line lists the kinds of calls; the default is "write sync". The file named by CLOCK_FILE has seconds to add to the wall clock.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#define REAL(name) ((typeof(name) *)dlsym(RTLD_NEXT, #name))

enum { textLimit = 4096 };

static bool readSetting(const char *variable, char *text) {
  const char *path = getenv(variable);
  int saved = errno;
  int file = path ? REAL(open)(path, O_RDONLY) : -1;
  ssize_t length = file < 0 ? 0 : REAL(read)(file, text, textLimit - 1);
  if (file >= 0) REAL(close)(file);
  errno = saved;
  text[length > 0 ? length : 0] = '\0';
  return length > 0;
}

// An empty path stands for that of the descriptor.
static bool hangs(const char *kind, int fd, const char *path) {
  char prefix[textLimit], link[64], target[textLimit] = {};
  if (!readSetting("HANG_FILE", prefix)) return false;
  char *kinds = strchr(prefix, '\n');
  if (kinds) *kinds++ = '\0';
  if (!strstr(kinds ? kinds : "write sync", kind)) return false;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (!*path && readlink(link, target, sizeof target - 1) < 0) return false;
  return strncmp(*path ? path : target, prefix, strlen(prefix)) == 0;
}

static void block(const char *kind, int fd, const char *path) {
  if (!hangs(kind, fd, path ? path : "")) return;
  // A test can wait for this line, so that it cannot pass without a hang.
  fputs("a call is blocked\n", stderr);
  while (hangs(kind, fd, path ? path : "")) usleep(50'000);
}

#define WRAP(kind, fd, path, result, name, parameters, arguments) \
  result name parameters {                                        \
    block(kind, fd, path);                                        \
    return REAL(name) arguments;                                  \
  }

WRAP("sync", fd, "", int, fsync, (int fd), (fd))
WRAP("sync", fd, "", int, fdatasync, (int fd), (fd))
WRAP("write", fd, "", ssize_t, write, (int fd, const void *bytes, size_t length), (fd, bytes, length))
WRAP("write", fd, "", ssize_t, pwrite, (int fd, const void *bytes, size_t length, off_t at), (fd, bytes, length, at))
WRAP("write", fd, "", ssize_t, pwrite64, (int fd, const void *bytes, size_t length, off64_t at), (fd, bytes, length, at))
WRAP("read", fd, "", ssize_t, read, (int fd, void *bytes, size_t length), (fd, bytes, length))
WRAP("read", fd, "", ssize_t, pread64, (int fd, void *bytes, size_t length, off64_t at), (fd, bytes, length, at))
WRAP("stat", -1, path, int, statfs64, (const char *path, struct statfs64 *status), (path, status))
WRAP("name", -1, path, int, rename, (const char *path, const char *to), (path, to))
WRAP("name", -1, path, int, unlink, (const char *path), (path))
WRAP("name", -1, path, int, remove, (const char *path), (path))
WRAP("name", -1, path, int, mkdir, (const char *path, mode_t mode), (path, mode))
WRAP("list", -1, path, int, scandir64,
     (const char *path, struct dirent64 ***names, int (*filter)(const struct dirent64 *),
      int (*compare)(const struct dirent64 **, const struct dirent64 **)),
     (path, names, filter, compare))

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = va_arg(rest, mode_t);
  va_end(rest);
  block("open", -1, path);
  return REAL(open64)(path, flags, mode);
}

// libuv makes these calls without their functions in the C library.
long syscall(long number, ...) {
  long given[6];
  va_list rest;
  va_start(rest, number);
  for (int index = 0; index < 6; index++) given[index] = va_arg(rest, long);
  va_end(rest);
  if (number == SYS_statx) block("stat", (int)given[0], (const char *)given[1]);
  if (number == SYS_close) block("close", (int)given[0], "");
  return REAL(syscall)(number, given[0], given[1], given[2], given[3], given[4], given[5]);
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
  char seconds[textLimit];
  int result = REAL(gettimeofday)(time, zone);
  if (readSetting("CLOCK_FILE", seconds)) time->tv_sec += atol(seconds);
  return result;
}
