#pragma once
/// A copy of the process-wide state with which the program has started a node.
///
/// The program's own code, which includes its effects, may change the working directory and the
/// environment at any time. A node opens files throughout its life, and reads its configuration
/// again when it adopts the cluster's settings. The thread that configures and starts a node
/// therefore uses this copy, and passes only absolute paths to the node's other threads.

#include <pthread.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <unistd.h>
#include <vector>

namespace understudy {

struct program_state {
  /// Copies the state of the process, and the signal mask of the calling thread.
  program_state() {
    std::error_code ignored;  // Only a relative path needs the directory, and fails later.
    directory = std::filesystem::current_path(ignored);
    for (char** each = environ; each != nullptr && *each != nullptr; ++each)
      environment.emplace_back(*each);
    ::pthread_sigmask(SIG_BLOCK, nullptr, &effect_mask);
  }

  std::filesystem::path directory;
  std::vector<std::string> environment;  ///< Each element is NAME=VALUE.
  /// The signals that an effect blocks, and so does each process that the effect starts.
  sigset_t effect_mask{};

  /// The state of the node that this thread starts. Null on all other threads.
  static inline thread_local const program_state* current = nullptr;
};

/// Makes `path` absolute with program_state::current. Keeps the path if that is null, or if the
/// path is empty.
inline std::string resolve_path(const std::string& path) {
  const auto* state = program_state::current;
  return state == nullptr || path.empty() ? path : (state->directory / path).string();
}

/// Like std::getenv(), but uses program_state::current unless that is null.
inline const char* find_variable(const std::string& name) {
  if (program_state::current == nullptr) return std::getenv(name.c_str());
  for (const auto& each : program_state::current->environment)
    if (each.starts_with(name + '=')) return each.c_str() + name.size() + 1;
  return nullptr;
}

}  // namespace understudy
