// A clock that stands still while a workload runs, and jumps to the next timer when the workload is idle.
//
// scripts/counts preloads it, so that the same timers fire on a slow machine as on a fast one. Tokio can do the same
// with its feature `test-util`, but every crate would have to be compiled again for that. It supports only one thread.

#define _GNU_SOURCE
#include <sys/epoll.h>
#include <time.h>

// The kernel may need a moment to deliver the bytes that were sent on a local socket.
constexpr int DELIVERY_MS = 50;

static long long now_ms = 1800000000000;

int clock_gettime(clockid_t, struct timespec *time) {
    time->tv_sec = now_ms / 1000;
    time->tv_nsec = now_ms % 1000 * 1000000;
    return 0;
}

int epoll_wait(int epoll, struct epoll_event *events, int capacity, int timeout_ms) {
    int ready = epoll_pwait(epoll, events, capacity, timeout_ms > DELIVERY_MS ? DELIVERY_MS : timeout_ms, nullptr);
    if (ready == 0 && timeout_ms > 0) {
        now_ms += timeout_ms;
    }
    return ready;
}
