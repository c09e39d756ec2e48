// Preloaded on the hosts of a lifecycle run. Adds the seconds in OFFSET_FILE to the wall clock.
// Time namespaces cannot shift that clock. The file is mapped, so running processes follow it at once.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *offset = MAP_FAILED;
static int (*real_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void map_offset(void) {
  int file = open(OFFSET_FILE, O_RDONLY);
  offset = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, file, 0);
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  // Another library's constructor may call this before ours has run.
  if (!real_clock) {
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
  }
  int result = real_clock(clock, now);
  if (result == 0 && clock == CLOCK_REALTIME && offset != MAP_FAILED) {
    now->tv_sec += *offset;
  }
  return result;
}
