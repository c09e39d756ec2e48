// Preloaded into every process of a host. While the link /run/slow-disk exists, each sync on the file system of DISK
// takes as many milliseconds as the link's target says.
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static long delay_ms(void) {
  char text[16] = {0};
  return readlink("/run/slow-disk", text, sizeof text - 1) > 0 ? atol(text) : 0;
}

static int sync_slowly(long call, int fd) {
  struct stat file, disk;
  if (delay_ms() && !fstat(fd, &file) && !stat(DISK, &disk) && file.st_dev == disk.st_dev) {
    for (long waited = 0; waited < delay_ms(); waited += 50) {
      struct timespec left = {.tv_nsec = 50000000};
      while (nanosleep(&left, &left)) {}
    }
  }
  return syscall(call, fd);
}

int fsync(int fd) { return sync_slowly(SYS_fsync, fd); }
int fdatasync(int fd) { return sync_slowly(SYS_fdatasync, fd); }
int syncfs(int fd) { return sync_slowly(SYS_syncfs, fd); }
