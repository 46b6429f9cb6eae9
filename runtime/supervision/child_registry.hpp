#pragma once
/// Maps the names of one supervisor's children to the running actors. The supervisor updates the
/// registry, and any thread may read the registry. A returned handle may refer to an actor that has
/// just terminated.

#include "runtime/caf/post.hpp"

#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

class child_registry {
 public:
  /// Returns the child's current actor, or null if the child is not running or does not exist.
  caf::actor find(std::string_view name) const;
  /// Returns how often the child has been started, including the first start.
  std::uint64_t start_count(std::string_view name) const;

  void set(std::string_view name, caf::actor actor);
  void clear(std::string_view name);
  /// Kills all running children immediately.
  void kill_all();

 private:
  struct entry {
    caf::actor actor;
    std::uint64_t start_count = 0;
  };
  mutable std::mutex mutex_;
  std::map<std::string, entry, std::less<>> children_;
};

}  // namespace understudy
