// The entry points of the preloaded library: it reads its settings, finds the kernels, and grants them the tiles.
#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include "fail.h"
#include "tiles.h"
#include "traps.h"

#define REPLACES_LIBC __attribute__((visibility("default")))

// Panics name their source file, so even a stripped build of the kernels has this text. Shells, cargo and NumPy do not,
// and they keep seeing the real processor.
static const char KERNELS_MARKER[] = "kernels/src/";
static const char PYTHON_MODULE[] = "tensorchain/_native";
static const char MAIN_PROGRAM[] = "";

enum { ARCH_REQ_XCOMP_PERM = 0x1023, XFEATURE_XTILEDATA = 18, SYSCALL_ARGUMENTS = 6 };

static int attach_if_named(struct dl_phdr_info *object, size_t size, void *name) {
    (void)size;
    if (strcmp(object->dlpi_name, name) != 0) {
        return 0;
    }

    Module module = {.base = (uint8_t *)object->dlpi_addr};
    bool has_kernels = false;
    for (int at = 0; at < object->dlpi_phnum; at++) {
        const Elf64_Phdr *segment = &object->dlpi_phdr[at];
        if (segment->p_type != PT_LOAD) {
            continue;
        }
        uint8_t *start = module.base + segment->p_vaddr;
        has_kernels = has_kernels || memmem(start, segment->p_filesz, KERNELS_MARKER, strlen(KERNELS_MARKER));
        if (segment->p_flags & PF_X) {
            module.code = start;
            module.code_end = start + segment->p_filesz;
        }
    }

    if (has_kernels) {
        traps_install(module);
    }
    return 1;
}

__attribute__((constructor)) static void start(void) {
    const char *level = getenv("EMULATOR_LEVEL");
    if (!level) {
        fail(EXIT_USAGE, "EMULATOR_LEVEL is not set: start the program with tests/levels/emulate");
    }
    processor_choose(level);

    const char *wrong = getenv("EMULATOR_WRONG");
    if (wrong) {
        sites_make_wrong(wrong);
    }
    dl_iterate_phdr(attach_if_named, (void *)MAIN_PROGRAM);
}

__attribute__((destructor)) static void finish(void) {
    const char *log = getenv("EMULATOR_LOG");
    if (log) {
        sites_write_log(log);
    }
}

REPLACES_LIBC void *dlopen(const char *path, int flags) {
    void *(*libc_dlopen)(const char *, int) = dlsym(RTLD_NEXT, "dlopen");
    if (!path || !strstr(path, PYTHON_MODULE)) {
        // A tail call, so that the caller's search path still applies.
        return libc_dlopen(path, flags);
    }

    void *handle = libc_dlopen(path, flags);
    if (handle) {
        dl_iterate_phdr(attach_if_named, (void *)path);
    }
    return handle;
}

// Not through `dlsym`, which may allocate: jemalloc calls `syscall` while it starts.
static long real_syscall(long number, const long arguments[SYSCALL_ARGUMENTS]) {
    enum { MAX_ERRNO = 4095 };
    register long r10 asm("r10") = arguments[3];
    register long r8 asm("r8") = arguments[4];
    register long r9 asm("r9") = arguments[5];
    long result;
    asm volatile("syscall"
                 : "=a"(result)
                 : "a"(number), "D"(arguments[0]), "S"(arguments[1]), "d"(arguments[2]), "r"(r10), "r"(r8), "r"(r9)
                 : "rcx", "r11", "memory");

    if (result < 0 && result >= -MAX_ERRNO) {
        errno = -result;
        return -1;
    }
    return result;
}

REPLACES_LIBC long syscall(long number, ...) {
    long arguments[SYSCALL_ARGUMENTS];
    va_list list;
    va_start(list, number);
    for (int at = 0; at < SYSCALL_ARGUMENTS; at++) {
        arguments[at] = va_arg(list, long);
    }
    va_end(list);

    bool requests_tiles =
        number == SYS_arch_prctl && arguments[0] == ARCH_REQ_XCOMP_PERM && arguments[1] == XFEATURE_XTILEDATA;
    if (!requests_tiles || !processor_has(AMX) || !traps_cover(__builtin_return_address(0))) {
        return real_syscall(number, arguments);
    }
    if (getenv("EMULATOR_REFUSE_TILES")) {
        errno = EPERM;
        return -1;
    }

    // Real tiles need the real permission. Without them the call fails, and the emulated ones take over.
    real_syscall(number, arguments);
    tiles_permit();
    return 0;
}
