/* Preloaded into the nodes: shifts the wall clock of one process. The file that CLOCK_SHIFT names holds its id, or -1
 * for all, and the seconds, and can change at any time. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int (*real_clock)(clockid_t, struct timespec *);
static const volatile struct { int32_t process, seconds; } *shift;
static pid_t process;

__attribute__((constructor)) static void start(void) {
    int file = open(getenv("CLOCK_SHIFT"), O_RDONLY);
    shift = mmap(NULL, sizeof *shift, PROT_READ, MAP_SHARED, file, 0);
    if (shift == MAP_FAILED) abort();
    close(file);
    process = getpid();
    real_clock = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    /* The allocator reads the clock before any constructor has run. */
    if (!real_clock) return syscall(SYS_clock_gettime, clock, time);
    int failed = real_clock(clock, time);
    if (!failed && clock == CLOCK_REALTIME && (shift->process == process || shift->process == -1))
        time->tv_sec += shift->seconds;
    return failed;
}
