#pragma once
/// The living children of one supervisor, by name. Thread-safe: the supervisor writes it,
/// anyone reads. A handle may be of an actor that has just ended.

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
  /// The current actor of a child; null while it is down, or when there is no such child.
  caf::actor find(std::string_view name) const;
  /// How often a child was started, the first time included.
  std::uint64_t start_count(std::string_view name) const;

  void set(std::string_view name, caf::actor actor);
  void clear(std::string_view name);
  /// Ends every living child at once.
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
