// Delays each fsync of a process. Load it with LD_PRELOAD.
//
// FSYNC_DELAY_FILE names a file that holds the delay in milliseconds. A waiting call reads the
// file again and again, so a huge delay is a hung disk, and a missing file releases the call.

#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { STEP_MS = 20 };

static long read_delay_ms(void) {
    const char *path = getenv("FSYNC_DELAY_FILE");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return 0;

    char text[16] = {0};
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    return length > 0 ? atol(text) : 0;
}

static int sync_late(long call, int file) {
    const struct timespec step = {.tv_nsec = STEP_MS * 1000000L};
    for (long waited_ms = 0; waited_ms < read_delay_ms(); waited_ms += STEP_MS) {
        nanosleep(&step, NULL);
    }
    return (int)syscall(call, file);
}

int fsync(int file) { return sync_late(SYS_fsync, file); }

int fdatasync(int file) { return sync_late(SYS_fdatasync, file); }
