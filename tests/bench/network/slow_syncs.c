// An LD_PRELOAD library that delays the syncs of a process. The size of the file that the variable
// SLOW_SYNCS names is the delay in milliseconds. Truncating the file also releases waiting syncs.
#include <stdlib.h>

#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_late(long call, int fd) {
  const char* path = getenv("SLOW_SYNCS");
  struct stat control;
  for (long ms = 0; path && stat(path, &control) == 0 && ms < control.st_size; ms += 20)
    usleep(20000);
  return syscall(call, fd);
}

int fsync(int fd) {
  return sync_late(SYS_fsync, fd);
}
int fdatasync(int fd) {
  return sync_late(SYS_fdatasync, fd);
}
