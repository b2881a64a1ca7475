// Ends the process with a message. The emulator never continues with a guess.
#pragma once

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

typedef enum {
    EXIT_USAGE = 2,
    // This machine cannot emulate the level. Test drivers know 77 as "skipped".
    EXIT_UNSUPPORTED = 77,
    // What a shell reports for SIGILL.
    EXIT_ILLEGAL = 132,
} ExitCode;

__attribute__((format(printf, 2, 3))) static inline _Noreturn void fail(ExitCode code, const char *format, ...) {
    char message[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(message, sizeof message, format, arguments);
    va_end(arguments);

    dprintf(STDERR_FILENO, "emulator: %s\n", message);
    _exit(code);
}
