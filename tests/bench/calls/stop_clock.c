// An LD_PRELOAD library that lets counts.py stop the time of a process.
//
// The variable STOP_CLOCK names a file of eight 64-bit integers. Each is the time in nanoseconds at
// which the clock with that id stops, or 0 if that clock keeps running.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { clock_count = 8, second_ns = 1000000000 };

static const volatile int64_t* stop_times_ns;
static __typeof__(pthread_cond_clockwait)* real_clockwait;

__attribute__((constructor)) static void map_stop_times(void) {
  const int file = open(getenv("STOP_CLOCK"), O_RDONLY);
  stop_times_ns = mmap(NULL, clock_count * sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
  close(file);
  real_clockwait = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
}

static int64_t stop_time_ns(clockid_t clock) {
  // The constructors of other libraries may read a clock before ours has run.
  if (stop_times_ns == NULL || clock < 0 || clock >= clock_count) return 0;
  return stop_times_ns[clock];
}

int clock_gettime(clockid_t clock, struct timespec* now) {
  const int result = syscall(SYS_clock_gettime, clock, now);
  const int64_t stop_ns = stop_time_ns(clock);
  if (stop_ns != 0 && now->tv_sec * second_ns + now->tv_nsec > stop_ns)
    *now = (struct timespec){stop_ns / second_ns, stop_ns % second_ns};
  return result;
}

// The kernel's clock runs on, so a thread that waits for a deadline would otherwise spin.
int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const struct timespec* deadline) {
  if (stop_time_ns(clock) != 0) return pthread_cond_wait(condition, mutex);
  return real_clockwait(condition, mutex, clock, deadline);
}
