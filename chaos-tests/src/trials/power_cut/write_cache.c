// Preloaded into a replica. It tracks the writes to sled's files that no sync has covered, as a drive's cache would.
//
// The trial requests a cut by creating $WRITE_CACHE_DIR/request with a number of bytes. Just before a later sync, this
// library lists the pending writes in $WRITE_CACHE_DIR/pending, and blocks all writes until the trial deletes that.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// How many syncs a request waits for the number of pending bytes that it asks for.
enum { SKIPPED_SYNCS_MAX = 40 };

struct write {
    struct write *next;
    uint64_t number, offset, bytes;
    char path[PATH_MAX];
    // The replaced bytes, and then the written ones.
    char data[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct write *oldest, **end = &oldest;
static uint64_t writes, pending_bytes, skipped_syncs;

static void require(int condition, const char *what) {
    if (!condition) {
        perror(what);
        abort();
    }
}

// Whether the descriptor is a sled log, whose path is then in `path`.
static int is_sled_log(int fd, char path[PATH_MAX]) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, PATH_MAX - 1);
    path[length < 0 ? 0 : length] = '\0';
    const char *name = strrchr(path, '/');
    return name != NULL && strcmp(name, "/db") == 0;
}

static void control_file(const char *name, char path[PATH_MAX]) {
    snprintf(path, PATH_MAX, "%s/%s", getenv("WRITE_CACHE_DIR"), name);
}

// Each write is a line with its offset, size and path, and then its data.
static void list_pending(const char *path) {
    FILE *list = fopen(path, "w");
    require(list != NULL, path);
    for (const struct write *one = oldest; one != NULL; one = one->next) {
        fprintf(list, "%ju %ju %s\n", (uintmax_t)one->offset, (uintmax_t)one->bytes, one->path);
        fwrite(one->data, 2, one->bytes, list);
    }
    require(!ferror(list) && fclose(list) == 0, path);
}

static void cut_if_requested(void) {
    char request[PATH_MAX], pending[PATH_MAX];
    control_file("request", request);
    control_file("pending", pending);
    FILE *file = fopen(request, "r");
    if (file == NULL) {
        return;
    }
    uintmax_t bytes_min;
    int is_complete = fscanf(file, "%ju\n", &bytes_min) == 1;
    fclose(file);
    if (!is_complete || pending_bytes == 0 || (pending_bytes < bytes_min && ++skipped_syncs < SKIPPED_SYNCS_MAX)) {
        return;
    }

    skipped_syncs = 0;
    list_pending(request);
    require(rename(request, pending) == 0, pending);
    while (access(pending, F_OK) == 0) {
        usleep(1000);
    }
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset) {
    ssize_t (*real)(int, const void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pwrite64");
    char path[PATH_MAX];
    if (!is_sled_log(fd, path)) {
        return real(fd, data, bytes, offset);
    }

    // Past the end of the file, the replaced bytes are zeros.
    struct write *one = calloc(1, sizeof *one + 2 * bytes);
    require(one != NULL, "calloc");
    strcpy(one->path, path);
    memcpy(one->data + bytes, data, bytes);
    pthread_mutex_lock(&lock);
    require(pread(fd, one->data, bytes, offset) >= 0, path);
    require(real(fd, data, bytes, offset) == (ssize_t)bytes, path);
    one->number = writes++;
    one->offset = (uint64_t)offset;
    one->bytes = bytes;
    pending_bytes += bytes;
    *end = one;
    end = &one->next;
    pthread_mutex_unlock(&lock);
    return (ssize_t)bytes;
}

// A sync covers the writes to its file that had ended when it began.
static int sync_with(const char *function, int fd) {
    int (*real)(int) = dlsym(RTLD_NEXT, function);
    char path[PATH_MAX];
    if (!is_sled_log(fd, path)) {
        return real(fd);
    }

    pthread_mutex_lock(&lock);
    cut_if_requested();
    uint64_t covered = writes;
    pthread_mutex_unlock(&lock);
    require(real(fd) == 0, path);

    pthread_mutex_lock(&lock);
    for (end = &oldest; *end != NULL;) {
        struct write *one = *end;
        if (one->number < covered && strcmp(one->path, path) == 0) {
            *end = one->next;
            pending_bytes -= one->bytes;
            free(one);
        } else {
            end = &one->next;
        }
    }
    pthread_mutex_unlock(&lock);
    return 0;
}

int fsync(int fd) { return sync_with("fsync", fd); }

int fdatasync(int fd) { return sync_with("fdatasync", fd); }
