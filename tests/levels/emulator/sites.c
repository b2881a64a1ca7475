// A signal costs microseconds, so each instruction traps only once. It then jumps to a stub, which calls entry.S.
#include "sites.h"

#include <linux/membarrier.h>
#include <sched.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#include "fail.h"
#include "tiles.h"
#include "vectors.h"

enum { MAX_SITES = 1 << 16, RSP = 4 };
// A function may keep data this far below its stack pointer.
enum { RED_ZONE_BYTES = 128 };
enum { OPCODE_ILLEGAL = 0x06, OPCODE_JUMP = 0xE9 };
// The stubs must be within reach of a jump of 32 bits.
enum { MAX_STUB_DISTANCE = 1 << 30, STUB_SEARCH_STEP = 1 << 20 };
enum { WRITABLE_CODE = PROT_READ | PROT_WRITE | PROT_EXEC };

typedef struct {
    Instruction instruction;
    size_t offset;
    _Atomic uint64_t executions;
} Site;

typedef struct __attribute__((packed)) {
    uint8_t skip_red_zone[5];
    uint8_t push;
    int32_t site;
    uint8_t call[2];
    uint8_t distance_to_entry[4];
    uint8_t restore_stack[8];
    uint8_t jump;
    uint8_t distance_back[4];
    void (*entry)(void);
} Stub;

// It uses `lea`, which leaves the flags alone.
static const Stub STUB_TEMPLATE = {
    .skip_red_zone = {0x48, 0x8D, 0x64, 0x24, 0x80},          // lea -128(%rsp), %rsp
    .push = 0x68,                                             // push $site
    .call = {0xFF, 0x15},                                     // call *entry(%rip)
    .restore_stack = {0x48, 0x8D, 0xA4, 0x24, 0x88, 0, 0, 0}, // lea 136(%rsp), %rsp
    .jump = OPCODE_JUMP,                                      // jmp back
};

// What a stub and entry.S have put on the stack.
typedef struct {
    uint64_t registers[16];
    uint64_t flags;
    uint64_t return_address;
    uint64_t site;
    uint8_t red_zone[RED_ZONE_BYTES];
} Frame;

void enter_with_avx2(void);
void enter_with_avx512(void);

static Site sites[MAX_SITES];
static int site_count;
static Stub *stubs;
static const char *wrong_mnemonic = "";

static uint64_t register_value(const Frame *frame, int number) {
    if (number == NO_REGISTER) {
        return 0;
    }
    return number == RSP ? (uintptr_t)(frame + 1) : frame->registers[number];
}

// Called by entry.S.
void sites_execute(const Frame *frame, VectorRegisters *registers) {
    Site *site = &sites[frame->site];
    // Threads may lose counts, which is cheaper than a locked addition.
    atomic_store_explicit(&site->executions, site->executions + 1, memory_order_relaxed);

    const Instruction *instruction = &site->instruction;
    const Address *address = &instruction->address;
    uintptr_t base = register_value(frame, address->base) + address->displacement;
    int64_t scaled_index = register_value(frame, address->index) << address->scale;

    if (instruction->feature == AMX) {
        tiles_execute(instruction, (uint8_t *)base, scaled_index);
    } else {
        vectors_execute(instruction, registers, (const uint8_t *)(base + scaled_index));
    }
}

void sites_make_wrong(const char *mnemonic) {
    if (!is_arithmetic(mnemonic)) {
        fail(EXIT_USAGE, "%s is not an emulated instruction that computes a value", mnemonic);
    }
    wrong_mnemonic = mnemonic;
}

static Stub *map_stubs_below(uint8_t *page) {
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;
    for (long distance = STUB_SEARCH_STEP; distance < MAX_STUB_DISTANCE; distance += STUB_SEARCH_STEP) {
        void *wanted = page - distance;
        if (mmap(wanted, MAX_SITES * sizeof(Stub), WRITABLE_CODE, flags, -1, 0) == wanted) {
            return wanted;
        }
    }
    fail(EXIT_UNSUPPORTED, "cannot map memory near the program's code: %m");
}

void sites_prepare(const Module *module) {
    uint8_t *first_page = module->code - (uintptr_t)module->code % getpagesize();
    if (mprotect(first_page, module->code_end - first_page, WRITABLE_CODE) != 0) {
        fail(EXIT_UNSUPPORTED, "cannot make the program's code writable: %m");
    }
    if (syscall(SYS_membarrier, MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED_SYNC_CORE, 0, 0) != 0) {
        fail(EXIT_UNSUPPORTED, "cannot change running code without membarrier: %m");
    }
    stubs = map_stubs_below(first_page);
}

// Returns the new site's number.
static int add_site(const Module *module, const uint8_t *code) {
    if (site_count == MAX_SITES) {
        fail(EXIT_ILLEGAL, "the program has more than %d instructions to emulate", MAX_SITES);
    }
    Site *site = &sites[site_count];
    site->offset = code - module->base;

    Instruction *instruction = &site->instruction;
    if (!decode(code, instruction)) {
        fail(EXIT_ILLEGAL, "the illegal instruction at offset %#zx is not emulated", site->offset);
    }
    if (!processor_has(instruction->feature)) {
        fail(EXIT_ILLEGAL, "this level lacks the %s at offset %#zx", instruction->mnemonic, site->offset);
    }
    instruction->is_wrong = strcmp(instruction->mnemonic, wrong_mnemonic) == 0;
    return site_count++;
}

// Fills the last four bytes of an instruction with the distance from its end to the target.
static void write_distance(uint8_t *field, const void *target) {
    int32_t distance = (intptr_t)target - (intptr_t)(field + sizeof distance);
    memcpy(field, &distance, sizeof distance);
}

static const Stub *write_stub(int site, const uint8_t *code) {
    Stub *stub = &stubs[site];
    *stub = STUB_TEMPLATE;
    stub->site = site;
    stub->entry = processor_has(AVX512_VNNI) ? enter_with_avx512 : enter_with_avx2;
    write_distance(stub->distance_to_entry, &stub->entry);
    write_distance(stub->distance_back, code + sites[site].instruction.length);
    return stub;
}

static void synchronise_cores(void) {
    syscall(SYS_membarrier, MEMBARRIER_CMD_PRIVATE_EXPEDITED_SYNC_CORE, 0, 0);
}

// Every emulated instruction has room for the five bytes. Other threads keep trapping until they are all written.
static void write_jump(uint8_t *code, const Stub *stub) {
    code[0] = OPCODE_ILLEGAL;
    synchronise_cores();
    write_distance(code + 1, stub);
    synchronise_cores();
    code[0] = OPCODE_JUMP;
    synchronise_cores();
}

void sites_redirect(const Module *module, uint8_t *code) {
    static atomic_flag is_locked = ATOMIC_FLAG_INIT;
    while (atomic_flag_test_and_set(&is_locked)) {
        sched_yield();
    }

    if (code[0] != OPCODE_JUMP) {
        int site = add_site(module, code);
        write_jump(code, write_stub(site, code));
    }
    atomic_flag_clear(&is_locked);
}

void sites_write_log(const char *path) {
    FILE *log = fopen(path, "a");
    if (!log) {
        fail(EXIT_USAGE, "cannot open %s: %m", path);
    }

    // Several processes may append at once.
    setlinebuf(log);
    for (const Site *site = sites; site < sites + site_count; site++) {
        fprintf(log, "%zx %s %lu\n", site->offset, site->instruction.mnemonic, site->executions);
    }
    fclose(log);
}
