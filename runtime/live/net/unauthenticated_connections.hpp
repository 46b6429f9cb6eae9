#pragma once
/// Bounds the inbound connections on a port for nodes that have not yet proven their identity.
///
/// A full table never refuses the newest connection, because idle connections could then keep a
/// restarted node out. The table evicts the oldest connection of the host that holds the most
/// connections. A host that floods the port therefore displaces only its own connections.

#include "runtime/node/limits/connection_limits.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

class unauthenticated_connections {
 public:
  static constexpr std::size_t count_max = 256;

  /// Creates a table for `capacity` connections, which must be positive.
  explicit unauthenticated_connections(std::size_t capacity = count_max) : capacity_(capacity) {}

  /// Changes the capacity, which must be positive. A table above its capacity stops growing.
  void set_capacity(std::size_t capacity) { capacity_ = capacity; }
  std::size_t size() const { return entries_.size(); }

  /// Adds the connection `id` from `host`.
  /// @returns the id of an evicted connection, which the caller must close, or nullopt.
  std::optional<std::int64_t> add(std::int64_t id, const std::string& host) {
    std::optional<std::int64_t> evicted;
    if (entries_.size() >= capacity_) {
      evicted = std::ranges::max_element(entries_, {}, host_count)->id;
      remove(*evicted);
    }
    const auto counted = hosts_.try_emplace(host, 0).first;
    ++counted->second;
    entries_.push_back({id, counted});
    return evicted;
  }

  /// Removes the connection `id`. Does nothing if the id is unknown.
  void remove(std::int64_t id) {
    const auto found = std::ranges::find(entries_, id, &entry::id);
    if (found == entries_.end()) return;
    auto& host_connections = found->host->second;
    --host_connections;
    if (host_connections == 0) hosts_.erase(found->host);
    entries_.erase(found);
  }

  /// Selects the next connection to serve among the ids for which `is_waiting` returns true.
  /// Prefers the host that holds the fewest connections, then a handshake that has begun, and then
  /// the newest connection, which is the least likely to be evicted before its handshake ends.
  template <class Predicate>
  std::optional<std::int64_t> next_to_serve(Predicate is_waiting) {
    const auto rank = [](const entry& of) { return std::pair{host_count(of), !of.was_served}; };
    entry* best = nullptr;
    for (auto& each : entries_)
      if ((best == nullptr || rank(each) <= rank(*best)) && is_waiting(each.id)) best = &each;
    if (best == nullptr) return std::nullopt;
    best->was_served = true;
    return best->id;
  }

 private:
  using host_counts = std::map<std::string, std::size_t>;
  struct entry {
    std::int64_t id;
    host_counts::iterator host;
    bool was_served = false;
  };
  static std::size_t host_count(const entry& of) { return of.host->second; }

  host_counts hosts_;
  std::vector<entry> entries_;  ///< The oldest connection comes first.
  std::size_t capacity_;
};

}  // namespace understudy
