#include "tests/swarm/effect_turns.hpp"

#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/workload.hpp"

namespace understudy::swarm {
namespace {

constexpr unsigned senders_max = 5;

class turn_drill {
 public:
  turn_drill(deployment& cluster, sim::random_stream& random)
      : cluster_(cluster),
        node_(one_of(random, cluster.reachable())),
        senders_(one_of<unsigned>(random, {1, 2, senders_max})),
        failure_period_(one_of<unsigned>(random, {1, 2, 7})),
        do_retries_fail_(random.bernoulli(0.5)) {
    cluster.outside.on_trip = [this](Trip::Reader trip, unsigned number) { run(trip, number); };
  }
  ~turn_drill() { cluster_.outside.on_trip = {}; }

  void overload() {
    // An earlier slow handler counts as a pause of its node. With several writers, that node's
    // relay then starts no work until its check of every second finds that the replica has caught
    // up. Slow requests may still be queued, so wait until the pauses have ended.
    const auto pauses = [this] { return cluster_.world().timeline().count("heartbeat_late"); };
    for (int waits = 0; waits < 10; ++waits) {
      const auto before = pauses();
      cluster_.world().run_for(2s);
      if (pauses() == before) break;
    }
    for (unsigned round = 0; round < 10; ++round) {
      for (unsigned sender = 0; sender < senders_ && round % 3 == 0; ++sender)
        haul(sender, round == 0 ? 8 * carrier_slots : 2 * carrier_slots);
      cluster_.world().run_for(attempt_time_);
    }
    is_overloaded_ = false;
  }

  std::string drain() {
    const auto& timeouts = cluster_.config().timing;
    const auto problem = cluster_.await(
        [this] {
          for (unsigned sender = 0; sender < senders_; ++sender)
            retry_effects(cluster_, node_, std::to_string(sender), "carrier").wait();
          return find_background_work(cluster_);
        },
        40 * attempt_time_ + 4 * timeouts.request_timeout);
    if (!problem.empty()) return "despite `pending retry`, " + problem;
    cluster_.world().run_for(timeouts.request_timeout / 20);
    for (unsigned sender = 0; sender < senders_; ++sender)
      if (const auto call = haul(sender, 0).wait();
          call.rejected() && call.state()->result().reason == message::Reason::OVERLOADED)
        return "nothing is pending, but " + call.error_message();
    return {};
  }

  std::string find_missed_turn() const {
    for (const auto& [id, waiting] : attempts_) {
      // A new leader starts no effect at first, and has other neighbors.
      if (nodes_of_sender_.at(waiting.sender).size() > 1) continue;
      std::set<duration> turns{waiting.due_at, waiting.started_at};
      for (const auto& [other_id, other] : attempts_) {
        if (other.node != waiting.node || (other_id.second == 1) != (id.second == 1) ||
            other.started_at < waiting.due_at || other.started_at > waiting.started_at)
          continue;
        turns.insert(other.started_at);
        if (other.due_at > waiting.due_at + attempt_time_ &&
            other.started_at + attempt_time_ < waiting.started_at)
          return describe(other_id) + " has overtaken " + describe(id);
      }
      if (std::ranges::adjacent_find(turns, [this](duration earlier, duration later) {
            return later - earlier > 3 * attempt_time_;
          }) != turns.end())
        return "no turn for three attempts' time: " + describe(id);
    }
    return {};
  }

 private:
  using attempt_id = std::pair<std::uint64_t, unsigned>;  ///< The trip, and the attempt's number.
  struct attempt {
    std::string node;
    std::uint64_t sender;
    duration due_at;
    duration started_at;
  };
  static constexpr unsigned trips_per_sender_max = 1000;

  call_result<Total> haul(unsigned sender, unsigned count) {
    const auto fill = [&](Haul::Builder out) {
      out.setFirst(sender * trips_per_sender_max +
                   std::exchange(sent_[sender], sent_[sender] + count));
      out.setCount(count);
    };
    const auto key = std::to_string(sender);
    return cluster_.config().find_service("shop")->replication ==
                   replication_pattern::leader_follower
               ? cluster_.client(node_).call<Haul>(ref<broker>{key}, fill)
               : cluster_.client(node_).call<Haul>(ref<shipper>{key}, fill);
  }

  /// Returns the node on one of whose threads the caller runs.
  std::string running_node() const {
    for (const auto& name : cluster_.world().nodes())
      if (const auto* process = cluster_.world().node(name).current_incarnation();
          process != nullptr && process->blocking_time != nullptr)
        return name;
    return {};
  }

  void run(Trip::Reader trip, unsigned number) {
    const auto id = trip.getId();
    const auto now = cluster_.world().now();
    const bool waits_for_operator = id % 14 == 0;
    const auto previous = attempts_.find({id, number - 1});
    const duration due_at = previous == attempts_.end() ? duration{trip.getSentNanos()}
                            : waits_for_operator
                                ? now
                                : previous->second.started_at + attempt_time_ + attempt_time_ / 4;
    attempts_.try_emplace({id, number},
                          attempt{running_node(), id / trips_per_sender_max, due_at, now});
    nodes_of_sender_[id / trips_per_sender_max].insert(running_node());
    if (!is_overloaded_) return;
    simulate_work(attempt_time_);
    if (id % failure_period_ == 0 && (number == 1 || do_retries_fail_))
      throw retry_after{waits_for_operator ? duration{lasting} : attempt_time_ / 4};
  }

  std::string describe(const attempt_id& id) const {
    const auto& found = attempts_.at(id);
    return fmt::format("attempt {} of trip {} (due at {:.3f} s, started on {} at {:.3f} s)",
                       id.second, id.first, found.due_at / 1.0s, found.node,
                       found.started_at / 1.0s);
  }

  deployment& cluster_;
  const std::string node_;
  const unsigned senders_;
  const unsigned failure_period_;  ///< The first attempt of one in this many trips fails.
  const bool do_retries_fail_;
  /// Long enough for the commits around an attempt to matter little.
  const duration attempt_time_ = 4 * cluster_.config().timing.election_timeout_min;
  bool is_overloaded_ = true;
  std::map<unsigned, unsigned> sent_;  ///< By sender.
  std::map<attempt_id, attempt> attempts_;
  std::map<std::uint64_t, std::set<std::string>> nodes_of_sender_;
};

}  // namespace

std::string find_starved_effect(deployment& cluster, sim::random_stream random) {
  turn_drill drill{cluster, random};
  drill.overload();
  const auto problem = drill.drain();
  return problem.empty() ? drill.find_missed_turn() : problem;
}

void repeat_pending_retry(deployment& cluster) {
  cluster.await(
      [&] {
        const auto nodes = cluster.reachable();
        for (unsigned sender = 0; sender < senders_max && !nodes.empty(); ++sender)
          retry_effects(cluster, nodes.front(), std::to_string(sender), "carrier").wait();
        return find_background_work(cluster);
      },
      cluster.config().timing.request_timeout);
}

}  // namespace understudy::swarm
