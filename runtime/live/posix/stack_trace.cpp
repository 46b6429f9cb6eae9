#include "runtime/live/posix/stack_trace.hpp"

#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/transport/quiet_thread.hpp"

#include <cxxabi.h>
#include <dlfcn.h>
#include <link.h>
#include <unwind.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <span>
#include <string>
#include <string_view>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include UNDERSTUDY_BACKTRACE_HEADER

namespace understudy {

namespace {

/// Enough to get from a library to the application's code, and short enough for a stack overflow.
constexpr unsigned stack_frames_max = 48;
/// The names of templates can fill pages.
constexpr std::size_t function_name_bytes_max = 300;

/// What the printer may allocate even in a full node. It is enough for the names of the functions.
constexpr std::uint64_t symbol_table_bytes = 8u << 20;

/// Writes `parts` to the standard error stream in one piece, which is cut at 1 KiB.
void write_to_stderr(std::initializer_list<std::string_view> parts) {
  std::array<char, 1024> text;
  std::size_t size = 0;
  for (const auto each : parts) size += each.copy(text.data() + size, text.size() - size);
  if (size == text.size()) text.back() = '\n';
  [[maybe_unused]] const auto written = ::write(STDERR_FILENO, text.data(), size);
}

/// The digits of a number, without an allocation.
class number_text {
 public:
  number_text(std::uintptr_t value, int base)
      : end_(std::to_chars(digits_.begin(), digits_.end(), value, base).ptr) {}
  std::string_view view() const { return {digits_.data(), end_}; }

 private:
  std::array<char, 24> digits_{};
  const char* end_;
};

/// Returns the module that contains `address`, or null.
const link_map* module_of(std::uintptr_t address, Dl_info& symbol) {
  link_map* module = nullptr;
  ::dladdr1(reinterpret_cast<void*>(address), &symbol, reinterpret_cast<void**>(&module),
            RTLD_DL_LINKMAP);
  return module;
}

/// Returns the address to which the function returns that `interrupted` has just called, or 0.
std::uintptr_t return_address_of([[maybe_unused]] const ucontext_t& interrupted) {
#if defined(__x86_64__)
  return *reinterpret_cast<const std::uintptr_t*>(interrupted.uc_mcontext.gregs[REG_RSP]);
#elif defined(__aarch64__)
  constexpr int link_register = 30;
  return interrupted.uc_mcontext.regs[link_register];
#else
  return 0;
#endif
}

/// The innermost frames of this thread, from the interrupted one on. Allocates nothing.
class stack_addresses {
 public:
  explicit stack_addresses(const ucontext_t& interrupted) {
    _Unwind_Backtrace(on_frame, this);
    // The unwinder cannot get past a call through a null or a wild pointer.
    if (Dl_info symbol{}; size_ == 1 && module_of(addresses_[0], symbol) == nullptr)
      addresses_[size_++] = return_address_of(interrupted) - 1;
  }
  std::span<const std::uintptr_t> all() const { return {addresses_.data(), size_}; }

 private:
  static _Unwind_Reason_Code on_frame(_Unwind_Context* context, void* stack) {
    auto& self = *static_cast<stack_addresses*>(stack);
    int is_interrupted = 0;
    const auto address = _Unwind_GetIPInfo(context, &is_interrupted);
    // The frames before the interrupted one belong to the signal handler.
    if (self.size_ == 0 && is_interrupted == 0) return _URC_NO_REASON;
    if (address == 0 && is_interrupted == 0) return _URC_END_OF_STACK;

    // Any other frame has the address behind its call, which may belong to the next line.
    self.addresses_[self.size_++] = is_interrupted != 0 ? address : address - 1;
    Dl_info symbol{};
    const bool is_known_code = module_of(address, symbol) != nullptr;
    return is_known_code && self.size_ < stack_frames_max ? _URC_NO_REASON : _URC_END_OF_STACK;
  }

  std::array<std::uintptr_t, stack_frames_max> addresses_{};
  std::size_t size_ = 0;
};

/// Writes the offsets of the frames that lie in the executable. Allocates nothing.
void print_offsets(std::span<const std::uintptr_t> addresses) {
  std::array<char, stack_frames_max * sizeof " 0x0123456789abcdef"> text;
  std::size_t size = 0;
  for (const auto each : addresses) {
    Dl_info symbol{};
    const auto* module = module_of(each, symbol);
    const bool is_in_executable = module != nullptr && module->l_prev == nullptr;
    if (!is_in_executable) continue;
    const number_text offset{each - module->l_addr, 16};
    for (const auto part : {std::string_view{" 0x"}, offset.view()})
      size += part.copy(text.data() + size, text.size() - size);
  }
  write_to_stderr({"  offsets in the executable:", {text.data(), size}, "\n"});
}

class stack_printer {
 public:
  void print(std::span<const std::uintptr_t> addresses) {
    for (const auto each : addresses)
      if (count_ < stack_frames_max) print_frame(each);
  }

 private:
  static void ignore_error(void*, const char*, int) {}

  /// Prints a line for the function at `address`, and for each function that it is inlined into.
  void print_frame(std::uintptr_t address) {
    const auto on_function = [](void* self, std::uintptr_t at, const char* file, int line,
                                const char* function) {
      static_cast<stack_printer*>(self)->print_line(at, function, file, line);
      return 0;
    };
    const auto count_before = count_;
    if (state_ != nullptr) backtrace_pcinfo(state_, address, on_function, ignore_error, this);
    if (count_ == count_before) print_line(address, nullptr, nullptr, 0);
  }

  /// Returns the name that the symbol table has for `address`, or "??".
  const char* find_symbol(std::uintptr_t address) const {
    const char* symbol = nullptr;
    const auto on_symbol = [](void* found, std::uintptr_t, const char* name, std::uintptr_t,
                              std::uintptr_t) { *static_cast<const char**>(found) = name; };
    if (state_ != nullptr) backtrace_syminfo(state_, address, on_symbol, ignore_error, &symbol);
    return symbol != nullptr ? symbol : "??";
  }

  void print_line(std::uintptr_t address, const char* function, const char* file, int line) {
    if (function == nullptr) function = find_symbol(address);
    // The process is about to end, so the readable name is not freed.
    int status = 0;
    const char* readable = abi::__cxa_demangle(function, nullptr, nullptr, &status);
    const std::string_view name = readable != nullptr ? readable : function;

    Dl_info symbol{};
    const auto* module = module_of(address, symbol);
    const number_text number{count_, 10};
    const number_text line_number{static_cast<std::uintptr_t>(line), 10};
    const number_text offset{address - (module != nullptr ? module->l_addr : 0), 16};
    const bool has_line = file != nullptr && line > 0;
    write_to_stderr(
        {"  #", number.view(), " ", name.substr(0, function_name_bytes_max), has_line ? " at " : "",
         has_line ? file : "", has_line ? ":" : "", has_line ? line_number.view() : "", " (",
         symbol.dli_fname != nullptr ? symbol.dli_fname : "??", "+0x", offset.view(), ")\n"});
    ++count_;
  }

  backtrace_state* state_ = backtrace_create_state(nullptr, /*threaded=*/0, ignore_error, nullptr);
  unsigned count_ = 0;
};

/// Appends what identifies the code of `module` to `identity`.
void describe_module(const dl_phdr_info& module, std::string& identity) {
  for (const auto& segment : std::span{module.dlpi_phdr, module.dlpi_phnum}) {
    // The build id is among the notes.
    if (segment.p_type == PT_NOTE)
      identity.append(reinterpret_cast<const char*>(module.dlpi_addr + segment.p_vaddr),
                      segment.p_memsz);
    if (segment.p_type == PT_LOAD) identity += std::to_string(segment.p_memsz);
  }
}

/// Writes all that needs no memory.
void print_summary(const crash_report& report, const stack_addresses& stack) {
  if (report.handler != nullptr)
    write_to_stderr({"the process is crashing in the handler: ", report.handler, "\n"});
  write_to_stderr({"fatal signal ", report.signal, ", with this stack:\n"});
  print_offsets(stack.all());
}

/// Makes the allocations of this process fail before its resident size reaches `limit`.
void limit_allocations(std::uint64_t limit) {
  // See proc_pid_statm(5). The descriptor of the input makes room, in case all are in use.
  ::close(STDIN_FILENO);
  std::array<char, 128> text{};
  const int file = ::open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  [[maybe_unused]] const auto size = ::read(file, text.data(), text.size() - 1);
  std::array<std::uint64_t, 6> sizes{};
  char* next = text.data();
  for (auto& each : sizes) each = std::strtoull(next, &next, 10) * ::getauxval(AT_PAGESZ);
  const auto [mapped, resident, shared, code, libraries, data] = sizes;

  // The other half is for the pages of the debug information, and for the node's other threads.
  const auto allowed = std::max((limit - std::min(limit, resident)) / 2, symbol_table_bytes);
  rlimit data_limit{};
  ::getrlimit(RLIMIT_DATA, &data_limit);
  data_limit.rlim_cur = std::min<rlim_t>(data_limit.rlim_cur, data + allowed);
  ::setrlimit(RLIMIT_DATA, &data_limit);
}

/// The body of the child process that prints for `parent`.
[[noreturn]] void run_printer(const crash_report& report, pid_t parent) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != parent) ::_exit(0);

  std::signal(SIGALRM, SIG_DFL);
  unblock_signal(SIGALRM);
  ::alarm(print_seconds_max);

  const stack_addresses stack{report.interrupted};
  print_summary(report, stack);
  limit_allocations(report.memory_limit);
  stack_printer{}.print(stack.all());
  ::_exit(0);
}

}  // namespace

/// libbacktrace takes about 70 MB for each large translation unit that the stack touches, and has
/// no limit. A child of vfork() shares the memory and suspends only this thread, but has its own
/// resource limits and signals. So only the printer runs out of memory or time.
void print_crash(const crash_report& report) {
  const auto parent = ::getpid();
  const auto printer = ::vfork();
  if (printer == 0) run_printer(report, parent);
  if (printer > 0)
    ::waitpid(printer, nullptr, 0);
  else
    print_summary(report, stack_addresses{report.interrupted});
}

std::uint64_t hash_of_build() {
  // The system's libraries are left out, because they may differ among the machines of one release.
  const auto on_module = [](dl_phdr_info* module, std::size_t, void* found) {
    auto& identity = *static_cast<std::string*>(found);
    const auto own_code = reinterpret_cast<std::uintptr_t>(&hash_of_build) - module->dlpi_addr;
    bool has_own_code = false;
    for (const auto& segment : std::span{module->dlpi_phdr, module->dlpi_phnum})
      has_own_code |= segment.p_type == PT_LOAD && own_code - segment.p_vaddr < segment.p_memsz;
    const bool is_executable = identity.empty();  // It comes first.
    if (is_executable || has_own_code) describe_module(*module, identity);
    return 0;
  };
  std::string identity;
  ::dl_iterate_phdr(on_module, &identity);
  return key_hash(identity);
}

}  // namespace understudy
