// A minimal durable server for `redis-benchmark`, as a baseline for the write rate that a machine allows.
//
//   bare_redis PORT
//
// It reads all requests that are ready, writes them to the file `bare.log` with one sync, and answers each with OK. It
// keeps no keys and overwrites a file that never grows. It counts a command for every `*`, so no argument may have one.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { CLIENTS = 64, READ_BYTES = 16 << 10, FILE_BYTES = 64 << 20, REPLY_BYTES = 5 };

static char requests[CLIENTS * READ_BYTES];
static char replies[READ_BYTES * REPLY_BYTES];

static long checked(long result, const char *action) {
    if (result < 0) {
        perror(action);
        exit(1);
    }
    return result;
}

static void watch(int epoll, int socket) {
    struct epoll_event event = {.events = EPOLLIN, .data.fd = socket};
    checked(epoll_ctl(epoll, EPOLL_CTL_ADD, socket, &event), "epoll_ctl");
}

// Small writes keep the pages of the cache small, so that a sync writes only what has changed.
static int create_log(void) {
    int log = checked(open("bare.log", O_WRONLY | O_CREAT, 0600), "open");
    for (long at = 0; at < FILE_BYTES; at += 4096) checked(pwrite(log, requests, 4096, at), "write");
    checked(fsync(log), "sync");
    return log;
}

static int listen_on(int port) {
    int listener = checked(socket(AF_INET, SOCK_STREAM, 0), "socket"), yes = 1;
    struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
    checked(setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes), "setsockopt");
    checked(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
    checked(listen(listener, CLIENTS), "listen");
    return listener;
}

int main(int count, char **arguments) {
    if (count != 2) {
        fputs("usage: bare_redis PORT\n", stderr);
        return 2;
    }
    int log = create_log(), listener = listen_on(atoi(arguments[1])), epoll = checked(epoll_create1(0), "epoll");
    watch(epoll, listener);
    for (int at = 0; at < READ_BYTES; at++) memcpy(replies + at * REPLY_BYTES, "+OK\r\n", REPLY_BYTES);
    for (long offset = 0;;) {
        struct epoll_event ready[CLIENTS];
        long commands[CLIENTS] = {0}, length = 0;
        int sockets = epoll_wait(epoll, ready, CLIENTS, -1);
        for (int at = 0; at < sockets; at++) {
            int socket = ready[at].data.fd;
            if (socket == listener) {
                watch(epoll, checked(accept(listener, nullptr, nullptr), "accept"));
                continue;
            }
            long received = read(socket, requests + length, READ_BYTES);
            if (received <= 0) close(socket);
            for (; received > 0; received--) commands[at] += requests[length++] == '*';
        }
        if (length == 0) continue;
        if (offset + length > FILE_BYTES) offset = 0;
        offset += checked(pwrite(log, requests, length, offset), "write");
        checked(fdatasync(log), "sync");
        for (int at = 0; at < sockets; at++) {
            if (commands[at] > 0) send(ready[at].data.fd, replies, commands[at] * REPLY_BYTES, MSG_NOSIGNAL);
        }
    }
}
