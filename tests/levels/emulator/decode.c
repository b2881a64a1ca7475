// The table of emulated instructions, and the decoding of their VEX and EVEX forms.
#include "decode.h"

#include <string.h>

// The first byte of an instruction.
typedef enum { VEX = 0xC4, EVEX = 0x62 } Encoding;
typedef enum { NO_PREFIX, PREFIX_66, PREFIX_F3, PREFIX_F2 } Prefix;
typedef enum { W0, W1 } WBit;
typedef enum { REGISTER = 1, MEMORY = 2, EITHER = REGISTER | MEMORY } Operand;

typedef struct {
    const char *mnemonic;
    Encoding encoding;
    Prefix prefix;
    WBit w;
    uint8_t opcode;
    Operand rm;
    Feature feature;
    Operation operation;
    int element_bytes;
} Opcode;

// All are in the opcode map 0F38. The compiler may choose the permutations by itself wherever VBMI is enabled.
static const Opcode OPCODES[] = {
    {"vpdpbusd",    VEX,  PREFIX_66, W0, 0x50, EITHER,   AVX_VNNI,    DOT_BYTES,            4},
    {"vpdpwssd",    VEX,  PREFIX_66, W0, 0x52, EITHER,   AVX_VNNI,    DOT_WORDS,            4},
    {"vpdpbusd",    EVEX, PREFIX_66, W0, 0x50, EITHER,   AVX512_VNNI, DOT_BYTES,            4},
    {"vpdpwssd",    EVEX, PREFIX_66, W0, 0x52, EITHER,   AVX512_VNNI, DOT_WORDS,            4},
    {"vpopcntb",    EVEX, PREFIX_66, W0, 0x54, EITHER,   ICE_LAKE,    COUNT_BITS,           1},
    {"vpopcntw",    EVEX, PREFIX_66, W1, 0x54, EITHER,   ICE_LAKE,    COUNT_BITS,           2},
    {"vpopcntd",    EVEX, PREFIX_66, W0, 0x55, EITHER,   ICE_LAKE,    COUNT_BITS,           4},
    {"vpopcntq",    EVEX, PREFIX_66, W1, 0x55, EITHER,   ICE_LAKE,    COUNT_BITS,           8},
    {"vpermb",      EVEX, PREFIX_66, W0, 0x8D, EITHER,   ICE_LAKE,    PERMUTE,              1},
    {"vpermi2b",    EVEX, PREFIX_66, W0, 0x75, EITHER,   ICE_LAKE,    PERMUTE_OVER_INDICES, 1},
    {"vpermt2b",    EVEX, PREFIX_66, W0, 0x7D, EITHER,   ICE_LAKE,    PERMUTE_OVER_TABLE,   1},
    {"ldtilecfg",   VEX,  NO_PREFIX, W0, 0x49, MEMORY,   AMX,         TILE_CONFIGURE,       0},
    {"tilerelease", VEX,  NO_PREFIX, W0, 0x49, REGISTER, AMX,         TILE_RELEASE,         0},
    {"tilezero",    VEX,  PREFIX_F2, W0, 0x49, REGISTER, AMX,         TILE_ZERO,            0},
    {"tileloadd",   VEX,  PREFIX_F2, W0, 0x4B, MEMORY,   AMX,         TILE_LOAD,            0},
    {"tileloaddt1", VEX,  PREFIX_66, W0, 0x4B, MEMORY,   AMX,         TILE_LOAD,            0},
    {"tilestored",  VEX,  PREFIX_F3, W0, 0x4B, MEMORY,   AMX,         TILE_STORE,           0},
    {"tdpbsud",     VEX,  PREFIX_F3, W0, 0x5E, REGISTER, AMX,         TILE_DOT,             4},
};

enum { OPCODE_COUNT = sizeof OPCODES / sizeof *OPCODES };
enum { MAP_0F38 = 2, XMM_BYTES = 16 };

// The values of ModRM.mod.
enum { MOD_PLAIN, MOD_DISPLACEMENT_8, MOD_DISPLACEMENT_32, MOD_REGISTER };
// Register numbers that mean something else in an address.
enum { RM_HAS_SIB = 4, INDEX_ABSENT = 4, BASE_ABSENT = 5 };

// The bytes up to and including ModRM, by field.
typedef struct {
    Encoding encoding;
    int map;
    Prefix prefix;
    WBit w;
    uint8_t opcode;
    // The fourth bits of the register numbers in `reg`, the index, and `rm` or the base.
    int r, x, b;
    int mod, reg, rm;
    const uint8_t *end;
} Header;

static int bits(uint8_t byte, int lowest, int count) {
    return (byte >> lowest) & ((1 << count) - 1);
}

// The prefixes store register numbers inverted.
static int inverted_bits(uint8_t byte, int lowest, int count) {
    return bits(~byte, lowest, count);
}

static Header read_header(const uint8_t *code) {
    bool is_evex = code[0] == EVEX;
    const uint8_t *opcode = code + (is_evex ? 4 : 3);
    uint8_t modrm = opcode[1];
    return (Header){
        .encoding = code[0],
        .map = bits(code[1], 0, is_evex ? 4 : 5),
        .b = inverted_bits(code[1], 5, 1),
        .x = inverted_bits(code[1], 6, 1),
        .r = inverted_bits(code[1], 7, 1),
        .prefix = bits(code[2], 0, 2),
        .w = bits(code[2], 7, 1),
        .opcode = *opcode,
        .rm = bits(modrm, 0, 3),
        .reg = bits(modrm, 3, 3),
        .mod = bits(modrm, 6, 2),
        .end = opcode + 2,
    };
}

static const Opcode *find_opcode(const Header *header) {
    Operand operand = header->mod == MOD_REGISTER ? REGISTER : MEMORY;
    for (const Opcode *row = OPCODES; row < OPCODES + OPCODE_COUNT; row++) {
        bool has_prefix = row->encoding == header->encoding && row->prefix == header->prefix && row->w == header->w;
        if (has_prefix && header->map == MAP_0F38 && row->opcode == header->opcode && (row->rm & operand)) {
            return row;
        }
    }
    return NULL;
}

// EVEX adds a fifth bit to each register number, 512 bits, masks and broadcasts.
static void read_evex_fields(const uint8_t *code, const Header *header, Instruction *instruction) {
    instruction->reg |= inverted_bits(code[1], 4, 1) << 4;
    instruction->vvvv |= inverted_bits(code[3], 3, 1) << 4;
    instruction->rm |= header->x << 4;

    instruction->mask = bits(code[3], 0, 3);
    instruction->broadcasts = bits(code[3], 4, 1);
    instruction->vector_bytes = XMM_BYTES << bits(code[3], 5, 2);
    instruction->zeroes = bits(code[3], 7, 1);
}

// EVEX counts a displacement of one byte in memory operands.
static int displacement_unit(const Header *header, const Instruction *instruction) {
    if (header->encoding == VEX) {
        return 1;
    }
    return instruction->broadcasts ? instruction->element_bytes : instruction->vector_bytes;
}

// Returns the end of the instruction.
static const uint8_t *read_address(const Header *header, Instruction *instruction) {
    Address *address = &instruction->address;
    const uint8_t *next = header->end;

    int base = header->rm;
    if (header->rm == RM_HAS_SIB) {
        uint8_t sib = *next++;
        int index = bits(sib, 3, 3) | header->x << 3;
        address->index = index == INDEX_ABSENT ? NO_REGISTER : index;
        address->scale = bits(sib, 6, 2);
        base = bits(sib, 0, 3);
    }
    bool has_base = header->mod != MOD_PLAIN || base != BASE_ABSENT;
    if (has_base) {
        address->base = base | header->b << 3;
    }

    if (header->mod == MOD_DISPLACEMENT_8) {
        address->displacement = (int8_t)*next++ * displacement_unit(header, instruction);
    } else if (header->mod == MOD_DISPLACEMENT_32 || !has_base) {
        int32_t displacement;
        memcpy(&displacement, next, sizeof displacement);
        address->displacement = displacement;
        next += sizeof displacement;
    }

    bool is_relative_to_rip = !has_base && header->rm != RM_HAS_SIB;
    if (is_relative_to_rip) {
        address->displacement += (intptr_t)next;
    }
    return next;
}

bool decode(const uint8_t *code, Instruction *instruction) {
    if (code[0] != VEX && code[0] != EVEX) {
        return false;
    }
    Header header = read_header(code);
    const Opcode *opcode = find_opcode(&header);
    if (!opcode) {
        return false;
    }

    *instruction = (Instruction){
        .mnemonic = opcode->mnemonic,
        .operation = opcode->operation,
        .feature = opcode->feature,
        .length = header.end - code,
        .vector_bytes = XMM_BYTES << bits(code[2], 2, 1),
        .element_bytes = opcode->element_bytes,
        .reg = header.reg | header.r << 3,
        .vvvv = inverted_bits(code[2], 3, 4),
        .rm = header.rm | header.b << 3,
        .address = {.base = NO_REGISTER, .index = NO_REGISTER},
    };
    if (header.encoding == EVEX) {
        read_evex_fields(code, &header, instruction);
    }
    if (header.mod != MOD_REGISTER) {
        instruction->rm = NO_REGISTER;
        instruction->length = read_address(&header, instruction) - code;
    }
    return true;
}

bool is_arithmetic(const char *mnemonic) {
    for (const Opcode *row = OPCODES; row < OPCODES + OPCODE_COUNT; row++) {
        if (strcmp(mnemonic, row->mnemonic) == 0) {
            return row->element_bytes > 0;
        }
    }
    return false;
}
