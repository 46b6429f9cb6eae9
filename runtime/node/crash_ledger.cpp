#include "runtime/node/crash_ledger.hpp"

#include "runtime/ports/whole_file.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

/// One entry of the file. An entry with another format tag is ignored.
struct crash_entry {
  std::array<char, 8> format = {'c', 'r', 'a', 's', 'h', ' ', '1', '\n'};
  work_id work = 0;
};
constexpr std::size_t crash_file_bytes_max = 1u << 20;

constexpr std::array<int, 5> fatal_signals{SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL};
std::array<struct sigaction, fatal_signals.size()> previous_actions;

/// True once the process is exiting. The threads of effects may then fault on destroyed objects.
std::atomic<bool> is_exiting{false};
thread_local const char* current_crash_file = nullptr;
thread_local const char* current_label = "";
thread_local std::atomic<work_id> current_work = 0;

/// Uses only async-signal-safe functions, as record_crash() does.
void append_crash(const char* path, work_id work) {
  const int descriptor =
      work == 0 ? -1 : ::open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (descriptor < 0) return;
  const crash_entry entry{.work = work};
  [[maybe_unused]] const auto written = ::write(descriptor, &entry, sizeof entry);
  ::close(descriptor);
}

/// Appends the current thread's work to the file.
void record_crash() {
  const char* path = std::exchange(current_crash_file, nullptr);
  if (path == nullptr || is_exiting) return;
  append_crash(path, current_work);
  // Comes last, because the standard error stream may be blocked.
  for (const char* text : {"the process is crashing in the handler: ", current_label, "\n"})
    if (::write(STDERR_FILENO, text, std::strlen(text)) < 0) break;
}

void on_fatal_signal(int number, siginfo_t* info, void*) {
  record_crash();
  for (std::size_t i = 0; i < fatal_signals.size(); ++i)
    if (fatal_signals[i] == number) ::sigaction(number, &previous_actions[i], nullptr);
  // A hardware fault repeats when this handler returns, and then reaches the previous handler.
  if (info->si_code <= 0) ::raise(number);
}

bool install_crash_handlers() {
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  for (std::size_t i = 0; i < fatal_signals.size(); ++i)
    ::sigaction(fatal_signals[i], &action, &previous_actions[i]);
  return std::atexit([] {
           record_crash();
           is_exiting = true;
         }) == 0;
}

/// The stack on which a thread handles the SIGSEGV of a stack overflow.
class signal_stack {
 public:
  signal_stack() {
    stack_t existing{};
    if (::sigaltstack(nullptr, &existing) != 0 || (existing.ss_flags & SS_DISABLE) == 0) return;
    memory_.resize(64u << 10);
    const stack_t own{.ss_sp = memory_.data(), .ss_flags = 0, .ss_size = memory_.size()};
    ::sigaltstack(&own, nullptr);
  }
  ~signal_stack() {
    const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
    if (!memory_.empty()) ::sigaltstack(&none, nullptr);
  }

 private:
  std::vector<char> memory_;
};

std::vector<work_id> decode_crashes(std::string_view bytes) {
  std::vector<work_id> crashes;
  for (crash_entry entry; bytes.size() >= sizeof entry; bytes.remove_prefix(sizeof entry)) {
    std::memcpy(&entry, bytes.data(), sizeof entry);
    if (entry.format == crash_entry{}.format) crashes.push_back(entry.work);
  }
  return crashes;
}

}  // namespace

crash_ledger::crash_ledger(node_id self, std::shared_ptr<const clock> time, disk& storage,
                           bool handles_signals)
    : clock_(std::move(time)),
      real_path_(storage.real_path(file_name)),
      handles_signals_(handles_signals) {
  // A node whose file is unreadable only loses its evidence.
  if (const auto content = read_whole_file(storage, file_name, crash_file_bytes_max))
    set_crashes(self, decode_crashes(*content));
}

void crash_ledger::record_stall(work_id work) const {
  append_crash(real_path_.c_str(), work);
}

/// The caller holds the mutex.
std::ptrdiff_t crash_ledger::count_crashes(work_id work) const {
  std::ptrdiff_t count = 0;
  for (const auto& [node, crashes] : nodes_) count += std::ranges::count(crashes, work);
  return count;
}

crash_verdict crash_ledger::verdict(work_id work, duration extra_wait) {
  if (!has_crashes_) return crash_verdict::run;
  const std::lock_guard lock{mutex_};
  if (const auto count = count_crashes(work); count != 1)
    return count == 0 ? crash_verdict::run : crash_verdict::park;
  const auto now = clock_->now();
  const auto attempt_at =
      second_attempt_at_.try_emplace(work, now + second_attempt_delay + extra_wait).first;
  return now < attempt_at->second ? crash_verdict::wait : crash_verdict::run;
}

bool crash_ledger::is_parked(work_id work) const {
  const std::lock_guard lock{mutex_};
  return count_crashes(work) >= 2;
}

bool crash_ledger::has_crashed(work_id work) const {
  const std::lock_guard lock{mutex_};
  return count_crashes(work) > 0;
}

void crash_ledger::set_crashes(node_id node, std::vector<work_id> crashes) {
  if (crashes.size() > crashes_per_node_max)
    crashes.erase(crashes.begin(), crashes.end() - crashes_per_node_max);
  const std::lock_guard lock{mutex_};
  if (!crashes.empty()) has_crashes_ = true;
  nodes_[node] = std::move(crashes);
  std::erase_if(second_attempt_at_,
                [&](const auto& each) { return count_crashes(each.first) == 0; });
}

std::vector<work_id> crash_ledger::crashes_of(node_id node) const {
  const std::lock_guard lock{mutex_};
  const auto found = nodes_.find(node);
  return found == nodes_.end() ? std::vector<work_id>{} : found->second;
}

void crash_ledger::forget(const std::vector<work_id>& resumed) {
  const std::lock_guard lock{mutex_};
  for (auto& [node, crashes] : nodes_)
    std::erase_if(crashes, [&](work_id each) { return std::ranges::count(resumed, each) > 0; });
  for (const auto each : resumed) second_attempt_at_.erase(each);
}

std::string crash_ledger::encode(const std::vector<work_id>& crashes) {
  std::string bytes;
  for (const auto work : crashes) {
    const crash_entry entry{.work = work};
    bytes.append(reinterpret_cast<const char*>(&entry), sizeof entry);
  }
  return bytes;
}

work_scope::work_scope(const crash_ledger& ledger, work_id work, const char* label) {
  current_work.store(work, std::memory_order_relaxed);
  current_label = label;
  if (ledger.real_path_.empty() || !ledger.handles_signals_) return;
  [[maybe_unused]] static const bool is_installed = install_crash_handlers();
  thread_local const signal_stack stack;
  current_crash_file = ledger.real_path_.c_str();
}

work_scope::~work_scope() {
  current_crash_file = nullptr;
  current_work.store(0, std::memory_order_relaxed);
}

const std::atomic<work_id>& work_scope::of_this_thread() {
  return current_work;
}

}  // namespace understudy
