#pragma once
/// Clusters of the tutorial's service that nobody leads, and clients that read what they wrote.

#include "tests/leader_leader/cluster_fixture.hpp"

#include <array>
#include <cstdlib>
#include <optional>
#include <string_view>
#include <utility>

namespace understudy {

/// All tests hold whoever coordinates. UNDERSTUDY_COORDINATOR=client: the clients do.
inline bool clients_coordinate() {
  const char* how = std::getenv("UNDERSTUDY_COORDINATOR");
  return how != nullptr && std::string_view{how} == "client";
}

inline cluster_options owners(std::size_t nodes, std::uint64_t seed, std::uint32_t replicas = 3) {
  return {.nodes = nodes,
          .seed = seed,
          .replication = replication_pattern::leaderless,
          .replicas = replicas,
          .clients_coordinate = clients_coordinate()};
}

/// The first three nodes own the only partition.
inline bool owners_begin(simulated_cluster& cluster, duration limit = std::chrono::seconds{5}) {
  return cluster.advance_until(
      [&] {
        return std::ranges::all_of(std::array{"a", "b", "c"},
                                   [&](const char* node) { return leads(cluster, node); });
      },
      limit);
}

/// Whether an event has said that.
inline bool told(simulated_cluster& cluster, const std::string& text) {
  return cluster.world().timeline().text(2000).find(text) != std::string::npos;
}

/// Asks again while the outcome is unknown: so ends what was on its way to an owner that
/// died.
inline void add_at_last(simulated_cluster& cluster, const std::string& node,
                        const std::string& name) {
  for (int tries = 0; tries < 10; ++tries) {
    auto call = add(cluster, node, name);
    ASSERT_TRUE(cluster.advance_until([&] { return call.completed(); }, std::chrono::seconds{10}));
    if (call.done()) return;
    ASSERT_EQ(call.outcome(), outcome_kind::unknown) << node << ": " << call.error_message();
  }
  FAIL() << node << " finds no owner";
}

/// Writes at every node, each time under a new name, and reads each name at one node after another,
/// whatever became of its write. What was acknowledged, or read once, has to be seen by every read
/// that is asked later.
class readers_of_writes {
 public:
  explicit readers_of_writes(simulated_cluster& cluster) : cluster_(cluster) {
    cluster.run_every(std::chrono::milliseconds{20}, [this] {
      look();
      for (const auto& node : cluster_.nodes())
        if (!over_ && cluster_.node(node).running()) write(node);
      return !over_ || !written_.empty();
    });
  }
  void end() { over_ = true; }
  std::size_t acknowledged() const { return acknowledged_; }
  std::size_t seen() const { return seen_; }
  /// Reads of what was executed twice.
  std::size_t twice() const { return twice_; }

  /// Reads that missed what they had to see.
  const std::vector<std::string>& missed() const { return missed_; }

 private:
  using total = simulated_call<counter::Total>;
  struct written {
    std::string name;
    total write;
    std::size_t next;  ///< node to read at
    std::optional<total> read = {};
    std::string read_at = {};
    bool certain = false;     ///< acknowledged, or read
    bool has_to_see = false;  ///< the present read
    unsigned reads = 0;
  };
  void write(const std::string& node) {
    const auto name = node + std::to_string(names_);
    written_.push_back({name, add(cluster_, node, name), names_++});
  }
  void look() {
    for (auto& each : written_) {
      if (!each.write.completed()) continue;
      if (each.reads == 0 && each.write.done()) {
        each.certain = true;
        ++acknowledged_;
      }
      if (each.read && each.read->completed()) take(each);
      if (!each.read) read(each);
    }
    std::erase_if(written_, [](const written& each) { return each.reads > 8; });
  }
  void read(written& what) {
    ++what.reads;
    what.read_at = cluster_.nodes()[what.next++ % cluster_.nodes().size()];
    if (!cluster_.node(what.read_at).running()) return;
    what.has_to_see = what.certain;
    what.read = cluster_.client_at(what.read_at)
                    .call<counter::Get, counter::Total>(
                        [&](counter::Get::Builder to) { to.setName(what.name); });
  }
  void take(written& what) {
    const auto read = *std::exchange(what.read, std::nullopt);
    if (!read.done()) return;
    // Two owners may have executed it, during a cut: then it was added twice.
    const auto value = read.reply().getValue();
    const bool there = value > 0;
    if (there) ++seen_;
    if (value > 1) ++twice_;
    if (what.has_to_see && !there) missed_.push_back(what.name + " at " + what.read_at);

    what.certain = what.certain || there;
  }

  simulated_cluster& cluster_;
  std::size_t names_ = 0;
  std::size_t acknowledged_ = 0;
  std::size_t seen_ = 0;
  std::size_t twice_ = 0;

  std::vector<written> written_;
  std::vector<std::string> missed_;
  bool over_ = false;
};

}  // namespace understudy
