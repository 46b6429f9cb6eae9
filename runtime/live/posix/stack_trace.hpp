#pragma once
/// Prints the stack of a crashing thread with libbacktrace, and identifies the running build.

#include <ucontext.h>

#include <cstdint>
#include <initializer_list>
#include <string_view>

namespace understudy {

/// Writes `parts` to the standard error stream in one piece, which is cut at 1 KiB.
/// Async-signal-safe.
void write_to_stderr(std::initializer_list<std::string_view> parts);

/// Writes one line for each of the innermost frames of the calling thread to the standard error
/// stream, from the frame that a signal has interrupted on. A line has the function, its file and
/// line as far as the program has debug information, and its offset for `addr2line`.
///
/// The names take locks and memory, so this may itself crash or hang in a damaged process. A line
/// with the bare offsets therefore comes first. Write everything else before it.
void print_stack_of_signal(const ucontext_t& interrupted);

/// Returns a hash of the build id of the executable, and of the shared library that contains the
/// framework, if any. Without a build id, the sizes of the code stand for it.
std::uint64_t hash_of_build();

}  // namespace understudy
