#include "runtime/live/net/memory_trim.hpp"

#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"

namespace understudy {

bool trim_thread_if_due(const node_context* node) {
  thread_local std::chrono::steady_clock::time_point due;
  const auto now = std::chrono::steady_clock::now();
  if (node == nullptr || now < due) return false;
  due = now + memory_trim_interval / 2;  // A timer that rings slightly early must not be skipped.

  // Trimming takes time, so it is worth it only at the limit.
  if (!node->memory->status().exhausted) return false;
  node->memory->release_free_memory();
  return true;
}

}  // namespace understudy
