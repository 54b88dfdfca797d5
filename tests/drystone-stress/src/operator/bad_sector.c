// Preloaded into members. A read gives EIO if it includes the offset that the file's attribute
// user.bad-sector names. The attribute stays with the file when that is renamed or linked.
#define _GNU_SOURCE
#include <errno.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

// A negative offset means the file's position.
static int hits_bad_sector(int fd, off64_t offset, size_t count) {
    int64_t bad;
    if (fgetxattr(fd, "user.bad-sector", &bad, sizeof bad) != sizeof bad) return 0;
    if (offset < 0) offset = lseek64(fd, 0, SEEK_CUR);
    errno = EIO;
    return offset <= bad && bad < offset + (off64_t)count;
}

ssize_t pread64(int fd, void *to, size_t count, off64_t offset) {
    return hits_bad_sector(fd, offset, count) ? -1 : syscall(SYS_pread64, fd, to, count, offset);
}

ssize_t pread(int fd, void *to, size_t count, off_t offset) {
    return pread64(fd, to, count, offset);
}

ssize_t read(int fd, void *to, size_t count) {
    return hits_bad_sector(fd, -1, count) ? -1 : syscall(SYS_read, fd, to, count);
}
