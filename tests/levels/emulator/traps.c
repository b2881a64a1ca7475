// Turns `cpuid` into an illegal instruction, because not every processor can make it fault, and handles SIGILL.
#include "traps.h"

#include <errno.h>
#include <signal.h>
#include <string.h>

#include "processor.h"

static const uint8_t CPUID[] = {0x0F, 0xA2};
static const uint8_t UD2[] = {0x0F, 0x0B};

// Rust's `__cpuid_count` is always `mov %rbx, REGISTER; cpuid; xchg %rbx, REGISTER`. Its neighbours tell a `cpuid` from
// the same two bytes inside another instruction.
enum { NEIGHBOUR_BYTES = 3 };
static const struct {
    int offset;
    uint8_t fixed_bits;
    uint8_t value;
} NEIGHBOURS[] = {
    {-3, 0xFE, 0x48}, // REX.W
    {-2, 0xFF, 0x89}, // mov
    {-1, 0xF8, 0xD8}, // from rbx
    {2, 0xFA, 0x48},  // REX.W
    {3, 0xFF, 0x87},  // xchg
};

static Module attached;

bool traps_cover(const void *address) {
    const uint8_t *byte = address;
    return byte >= attached.code && byte < attached.code_end;
}

static bool has_neighbours_of_cpuid(const uint8_t *code) {
    if (!traps_cover(code - NEIGHBOUR_BYTES) || !traps_cover(code + NEIGHBOUR_BYTES)) {
        return false;
    }
    for (size_t at = 0; at < sizeof NEIGHBOURS / sizeof *NEIGHBOURS; at++) {
        if ((code[NEIGHBOURS[at].offset] & NEIGHBOURS[at].fixed_bits) != NEIGHBOURS[at].value) {
            return false;
        }
    }
    return true;
}

static void replace_every_cpuid(void) {
    uint8_t *code = attached.code;
    while ((code = memmem(code, attached.code_end - code, CPUID, sizeof CPUID))) {
        if (has_neighbours_of_cpuid(code)) {
            memcpy(code, UD2, sizeof UD2);
        }
        code += sizeof CPUID;
    }
}

static void answer_cpuid(greg_t *registers) {
    Cpuid result = processor_cpuid(registers[REG_RAX], registers[REG_RCX]);
    registers[REG_RAX] = result.eax;
    registers[REG_RBX] = result.ebx;
    registers[REG_RCX] = result.ecx;
    registers[REG_RDX] = result.edx;
    registers[REG_RIP] += sizeof CPUID;
}

// qemu-user enters a handler with a misaligned stack.
__attribute__((force_align_arg_pointer)) static void on_illegal_instruction(int number, siginfo_t *info, void *context) {
    (void)info;
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    uint8_t *code = (uint8_t *)registers[REG_RIP];
    int saved_errno = errno;

    if (!traps_cover(code)) {
        // The instruction runs again, and then ends the process as usual.
        signal(number, SIG_DFL);
    } else if (memcmp(code, UD2, sizeof UD2) == 0 && has_neighbours_of_cpuid(code)) {
        answer_cpuid(registers);
    } else {
        sites_redirect(&attached, code);
    }
    errno = saved_errno;
}

void traps_install(Module module) {
    if (attached.code) {
        return;
    }
    attached = module;
    sites_prepare(&attached);

    struct sigaction action = {.sa_sigaction = on_illegal_instruction, .sa_flags = SA_SIGINFO};
    sigaction(SIGILL, &action, NULL);
    replace_every_cpuid();
}
