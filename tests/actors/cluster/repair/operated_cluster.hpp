#pragma once
/// A simulated cluster with an operator's console, whose entities count and take up room. Unlike
/// simulated_cluster, it tolerates the loss of committed entries in a forced recovery.

#include <understudy/testing.hpp>

#include "actors/node/program.hpp"
#include "actors/testkit/elastic_operator.hpp"
#include "runtime/core/config/singleton_config.hpp"
#include "tests/actors/entity/courier.hpp"
#include "tests/support/simulated_console.hpp"

#include <gmock/gmock.h>

namespace understudy::repair_test {

using std::chrono_literals::operator""s;
using std::chrono_literals::operator""ms;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

inline constexpr auto raft_pattern = replication_pattern::leader_follower;
inline const auto all_patterns = testing::Values(raft_pattern, replication_pattern::leaderless,
                                                 replication_pattern::leader_leader);
/// The patterns in which a node may store only some partitions.
inline const auto placed_patterns = testing::Values(raft_pattern, replication_pattern::leaderless);

inline constexpr int counters = 16;
inline constexpr std::uint64_t blob_bytes = 16u << 10;

struct blob : entity<courier::Lookup> {
  using requests = list<courier::Add, courier::Erase>;
  void on(courier::Add::Reader) { edit().setKey(std::string(blob_bytes, 'x')); }
  void on(courier::Erase::Reader) { erase(); }
};

/// A singleton that replies with its epoch.
struct fence : actor {
  using requests = list<courier::Count>;
  void on(courier::Count::Reader, courier::Receipt::Builder reply) {
    reply.setCount(start_context().epoch.value);
  }
};

inline cluster_options with_singleton(cluster_options options) {
  options.configure = [timeouts = options.timing](cluster_config& config) {
    config.singletons = {default_singleton("fence", timeouts)};
  };
  return options;
}

/// Returns the options for three replicas, the profile `lan` and a small log.
inline cluster_options options_for(replication_pattern pattern, std::size_t nodes,
                                   std::uint32_t partitions, move_config moves = {}) {
  return {.nodes = nodes,
          .seed = sim::seed_reporter::instance().seed.value_or(1),
          .timing = *timing::profile("lan"),
          .partitions = partitions,
          .replication = pattern,
          .replicas = pattern == replication_pattern::leader_leader ? 0u : 3u,
          .acknowledge = acknowledgement::quorum,
          .configure = [moves](cluster_config& config) { config.moves = moves; }};
}

class operated_cluster {
 public:
  /// Starts the cluster, and sets all counters to 1.
  explicit operated_cluster(const cluster_options& options)
      : config_(simulated_config("courier", options)),
        world({.nodes = layout_of(config_).nodes,
               .seed = test_seed(options.seed),
               .timing = options.timing},
              program()),
        operations(world, program()),
        console(world, config_) {
    EXPECT_EQ(settle() + await_healthy(), "");
    EXPECT_EQ(increment("a", 1), counters);
    world.run_for(2s);
  }

  sim::node& node(const std::string& name) { return world.node(name); }
  void crash(const std::vector<std::string>& names) {
    for (const auto& name : names) node(name).crash();
  }
  simulated_client& client(const std::string& at) {
    auto& found = clients_[at];
    if (!found) found = std::make_unique<simulated_client>(node(at), "courier", 0);
    return *found;
  }

  /// Adds `amount` to all counters at once, and returns the outcomes.
  auto add_to_all(const std::string& at, std::uint64_t amount) {
    std::vector<call_result<courier::Receipt>> calls;
    for (int i = 0; i < counters; ++i)
      calls.push_back(client(at).call<courier::Add>(ref<courier::sink>{std::to_string(i)},
                                                    [&](auto add) { add.setAmount(amount); }));
    for (const auto& each : calls) each.wait();
    return calls;
  }
  /// Increments all counters. Returns how many of them then have the value `expected`.
  std::ptrdiff_t increment(const std::string& at, std::uint64_t expected) {
    return std::ranges::count_if(add_to_all(at, 1), [&](const auto& each) {
      return each.done() && each.reply().getCount() == expected;
    });
  }

  /// Returns 0 if the singleton does not answer.
  std::uint64_t singleton_epoch(const std::string& at) {
    const auto call = client(at).call<courier::Count>(ref<fence>{}).wait();
    return call.done() ? call.reply().getCount() : 0;
  }

  /// Writes (`Add`) or deletes (`Erase`) a blob. Returns the error, or an empty string.
  template <class Request>
  std::string change_blob(int number, const std::string& at = "a") {
    const auto call = client(at).template call<Request>(ref<blob>{std::to_string(number)}).wait();
    return call.done() ? "" : call.error_message();
  }
  /// Writes up to `count` blobs, until 50 writes in a row are rejected. Returns the attempts.
  int fill(int count) {
    int number = 0;
    for (int rejected = 0; number < count && rejected < 50; ++number) {
      rejected = change_blob<courier::Add>(number).empty() ? 0 : rejected + 1;
      world.run_for(rejected > 0 ? 100ms : 20ms);
    }
    world.run_for(2s);
    return number;
  }

  /// Polls `problem` until it returns an empty string, and returns its last result.
  std::string await(const std::function<std::string()>& problem, duration limit = 90s) {
    for (const auto deadline = world.now() + limit;;) {
      world.run_for(200ms);
      if (auto text = problem(); text.empty() || world.now() >= deadline) return text;
    }
  }
  /// Waits for the end of all moves. Returns the work that is still pending, or an empty string.
  std::string settle() {
    const auto pending = await([this] { return operations.describe_pending_work(); });
    return pending.empty() ? pending : pending + "\n" + console.status();
  }
  /// Waits until the status contains `text`. Returns the last status, or an empty string.
  std::string await_status(const std::string& text, duration limit = 60s) {
    return await(
        [&] {
          const auto shown = console.status();
          return shown.find(text) == std::string::npos ? shown : "";
        },
        limit);
  }
  std::string await_healthy() { return await_status("every service is available;"); }
  assignment row(std::uint32_t partition = 0) const {
    return *operations.view()->find_assignment("courier", partition);
  }

 private:
  node_program program() const {
    auto hosted = courier::courier_service("courier");
    hosted.add<blob>("blob").add<courier::archive>("archive").last_write_wins<courier::Lookup>();
    app application{.name = "courier", .services = {hosted}};
    if (!config_.singletons.empty()) application.actors = {on_one_node<fence>("fence")};
    return make_program(application, config_);
  }

  const cluster_config config_;

 public:
  simulation world;
  elastic_operator operations;
  simulated_console console;

 private:
  timeline_on_failure timeline_{world};
  std::map<std::string, std::unique_ptr<simulated_client>> clients_;
};

}  // namespace understudy::repair_test
