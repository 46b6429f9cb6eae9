#include "tests/swarm/partitioning_drill.hpp"

#include <understudy/testing.hpp>

#include "actors/node/program.hpp"

#include <fmt/format.h>

#include "tests/swarm/work.capnp.h"

namespace understudy::swarm {
namespace changed_partitioning {
namespace {

using mishap = partitioning_plan::mishap;

constexpr std::uint32_t partition_count = 2;

struct basket : entity<Catalog> {
  using requests = list<Revise, Browse>;

  void on(Revise::Reader change) { edit().setTitle(change.getText()); }
  void on(Browse::Reader, Catalog::Builder reply) const { reply.setTitle(read().getTitle()); }
};

/// A function that moves the carts leaves the two sample keys of the schema check alone.
app program(const char* version, bool moves_carts) {
  service shop{"shop"};
  shop.add<basket>("basket");
  if (moves_carts)
    shop.partition_by([](std::string_view key) { return key.starts_with("cart/") ? "cart" : key; });
  else
    shop.partition_by([](std::string_view key) { return key; });
  return {.name = "shop", .services = {shop}, .version = version};
}

/// Returns a key that starts with `prefix`, in the large partition or in the other one.
ref<basket> basket_in(bool is_large, std::string prefix) {
  const auto small = partition_of("cart", partition_count);
  while ((partition_of(prefix, partition_count) != small) != is_large) prefix += 'x';
  return ref<basket>{prefix};
}

class drill {
 public:
  explicit drill(const partitioning_plan& plan) : plan_(plan) {
    cluster_.allow_failure("partition_by()");
  }

  std::string run() {
    if (!cluster_.wait_for_leader() || !fill()) return "the baskets cannot be written";
    start_empty();
    const auto mishap_at = cluster_.now() + random_.between(1500ms, 3s);
    while (cluster_.now() < mishap_at) query_and_wait();
    cause_mishap();

    const auto heals_at = cluster_.now() + 15s;
    while (node_.running() && cluster_.now() < heals_at) query_and_wait();
    heal();
    const auto deadline = cluster_.now() + 60s;
    for (has_served_ = false; node_.running() && !has_served_ && cluster_.now() < deadline;)
      query_and_wait();
    return verdict();
  }

 private:
  static void send_slow_snapshots(cluster_config& config) {
    config.log.segment_bytes = config.log.snapshot_bytes = 64u << 10;
    config.log.retain_bytes = 0;
    config.log.snapshot_rate = 64u << 10;
  }

  bool store(const ref<basket>& to, const std::string& title) {
    const auto write = [&title](Revise::Builder out) { out.setText(title); };
    return cluster_.client_at("a").call<Revise>(to, write).wait().done();
  }
  bool fill() {
    if (!store(cart_, "cart") || !store(basket_in(/*is_large=*/false, "other"), "other"))
      return false;
    for (int i = 0; i < 150; ++i) {
      // A title that could be compressed would arrive at once.
      std::string title;
      while (title.size() < 4000) title += fmt::format("{:x}", random_.next());
      if (!store(basket_in(/*is_large=*/true, std::to_string(i)), title)) return false;
    }
    cluster_.advance(15s);  // The snapshots replace the logs.
    return true;
  }

  void limit_links(std::uint64_t bytes_per_second) {
    for (const auto* source : {"a", "b"})
      cluster_.network().rules_for(source, "c").bytes_per_second = bytes_per_second;
  }
  void start_empty() {
    if (plan_.meanwhile == mishap::starved_link) limit_links(32u << 10);
    const auto next = program("2", plan_.moves_cart);
    node_.set_next_program(make_program(next, simulated_config("shop", options_)));
    node_.upgrade();
    node_.restart_empty();
  }
  void cause_mishap() {
    auto& peer = cluster_.node(random_.bernoulli(0.5) ? "a" : "b");
    if (plan_.meanwhile == mishap::peer_restarts) {
      (void)peer.stop();
      peer.start();
    } else if (plan_.meanwhile == mishap::peers_die) {
      for (const auto* each : {"a", "b"}) cluster_.node(each).kill();
    } else if (plan_.meanwhile == mishap::node_restarts && node_.running()) {
      node_.restart();
    }
  }
  void heal() {
    limit_links(0);
    if (plan_.meanwhile == mishap::peers_die)
      for (const auto* each : {"a", "b"}) cluster_.node(each).start();
  }

  void query_and_wait() {
    const submit_options local{.reads = {.mode = read_policy::kind::local}};
    if (node_.running())
      cluster_.client_at("c")
          .call<Browse>(
              cart_, [](auto) {}, local)
          .then([this](const auto& result) {
            if (result.done() && result.reply().getTitle() != "cart") ++hidden_count_;
            if (result.error_message().find("partition_by()") != std::string::npos)
              ++refused_count_;
            if (result.done() && !plan_.moves_cart) has_served_ = true;
          });
    cluster_.advance(20ms);
  }

  std::string verdict() {
    if (hidden_count_ > 0) return fmt::format("{} queries report a cart as missing", hidden_count_);
    if (plan_.meanwhile == mishap::none && refused_count_ > 0)
      return fmt::format("{} queries were refused, although other nodes serve", refused_count_);
    if (!plan_.moves_cart) return has_served_ && node_.running() ? "" : "the node does not serve";
    const bool names_cart = node_.exit_message().find(cart_.key()) != std::string::npos;
    return !node_.running() && names_cart ? "" : "the node has not refused its partition_by()";
  }

  const partitioning_plan plan_;
  sim::random_stream random_{plan_.seed};
  const ref<basket> cart_ = basket_in(/*is_large=*/true, "cart/");
  unsigned hidden_count_ = 0;
  unsigned refused_count_ = 0;
  bool has_served_ = false;
  const cluster_options options_{.seed = plan_.seed,
                                 .partitions = partition_count,
                                 .replication = plan_.replication,
                                 .configure = send_slow_snapshots};
  simulated_cluster cluster_{options_, program("1", /*moves_carts=*/false)};
  sim::node& node_ = cluster_.node("c");
};

}  // namespace
}  // namespace changed_partitioning

partitioning_plan draw_partitioning_plan(choices& draw) {
  using pattern = replication_pattern;
  using enum partitioning_plan::mishap;
  return {.seed = draw.stream("partitioning").next(),
          .replication = draw.pick("partitioning.writers", pattern::leader_follower,
                                   {pattern::leader_leader, pattern::leaderless}, 0.6),
          .moves_cart = draw.on("partitioning.change", 0.7),
          .meanwhile = draw.pick("partitioning.mishap", none,
                                 {starved_link, peer_restarts, peers_die, node_restarts}, 0.8)};
}

std::string find_hidden_cart(const partitioning_plan& plan) {
  return changed_partitioning::drill{plan}.run();
}

}  // namespace understudy::swarm
