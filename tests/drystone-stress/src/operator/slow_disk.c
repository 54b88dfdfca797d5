// slow_disk FILE PROGRAM [ARG...] runs PROGRAM, and delays each of its syncs by the number of
// milliseconds that FILE contains at that moment. PROGRAM keeps this process's id.
//
// It uses seccomp notifications (Linux 5.19), because LD_PRELOAD does not reach etcd's static binary,
// and an attached strace slows down every other system call too.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static const char *delay_path;
static int listener;

static int intercept_syncs(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    // As on a real disk, a signal that has a handler does not interrupt the wait.
    int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)) return -1;
    return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
}

static void *delay_sync(void *id) {
    FILE *file = fopen(delay_path, "r");
    if (file) {
        unsigned milliseconds;
        if (fscanf(file, "%u", &milliseconds) == 1) usleep(milliseconds * 1000);
        fclose(file);
    }

    // This fails only if the caller was killed meanwhile.
    struct seccomp_notif_resp response = {.id = (uintptr_t)id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    return NULL;
}

static void serve(void) {
    for (;;) {
        struct seccomp_notif request = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request)) {
            if (errno == EINTR || errno == ENOENT) continue;
            err(1, "cannot receive a notification");
        }

        // One thread per sync, so that concurrent syncs do not wait for each other.
        pthread_t thread;
        errno = pthread_create(&thread, NULL, delay_sync, (void *)(uintptr_t)request.id);
        if (errno) err(1, "cannot start a thread");
        pthread_detach(thread);
    }
}

int main(int argc, char **argv) {
    if (argc < 3) errx(2, "usage: slow_disk FILE PROGRAM [ARG...]");
    delay_path = argv[1];
    listener = intercept_syncs();
    if (listener < 0) err(1, "cannot install a seccomp filter, which needs Linux 5.19 or later");

    pid_t parent = getpid();
    pid_t child = fork();
    if (child < 0) err(1, "cannot fork");
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() == parent) serve();
        return 0;
    }

    execvp(argv[2], argv + 2);
    err(1, "cannot run %s", argv[2]);
}
