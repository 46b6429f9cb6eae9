#include "tests/swarm/backlog_drill.hpp"

#include <understudy/config.hpp>
#include <understudy/testing.hpp>

#include "actors/entity/entity_host.hpp"
#include "runtime/node/context.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace backlogs {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t memory_max = 16U << 20;
constexpr unsigned row_bytes = 20'000;
/// A flood offers this many rows, which are twice the share of `memory_max`.
constexpr unsigned flood_rows = 108;
constexpr unsigned outage_senders = 12;

struct database {
  bool is_down = false;
  bool has_bad_row = false;
  std::set<std::string> senders;  ///< Those whose rows have arrived.

  void insert(Ship::Reader row) {
    const bool fails = is_down || (has_bad_row && row.getSender() == "hot");
    if (fails && row.getRoute() == Ship::Route::DEAD_LETTER) throw rejected{"the row is refused"};
    if (fails) throw unavailable{"the row is refused"};
    senders.insert(row.getSender());
  }
};

template <int Database>
struct inserter : effect {
  using messages = list<Ship>;
  static constexpr bool in_order = true;
  explicit inserter(database* target) : target_(target) {}
  void on(Ship::Reader row) { target_->insert(row); }

 private:
  database* target_;
};

struct loader : actor {
  using messages = list<Ship>;
  explicit loader(database* target) : target_(target) {}
  void on(Ship::Reader row) { target_->insert(row); }

 private:
  database* target_;
};

struct forwarder : entity<Exporter> {
  using messages = list<Ship>;
  void on(Ship::Reader row) { send(ref<inserter<0>>{}, row); }
};

/// The route `otherServices` leads from an intake over a courier to a forwarder, each in a service
/// of its own. The intakes with a number have a courier each, and the others share one.
struct courier : entity<Exporter> {
  using messages = list<Ship>;
  void on(Ship::Reader row) { send(ref<forwarder>{row.getSender()}, row); }
};

struct intake : entity<Exporter> {
  using requests = list<Ship>;
  void on(Ship::Reader row) {
    const std::string own{key()};
    const bool is_number = own.find_first_not_of("0123456789") == std::string::npos;
    send(ref<courier>{is_number ? own : "shared"}, row);
  }
};

struct origin : entity<Exporter> {
  using requests = list<Ship>;
  using messages = list<ShipDue>;

  void on(Ship::Reader row) {
    switch (row.getRoute()) {
      case Ship::Route::ACTOR: send(ref<loader>{}, row); break;
      case Ship::Route::MESSAGE: send(ref<forwarder>{key()}, row); break;
      case Ship::Route::TIMER: timer<ShipDue>(20ms).setRow(row); break;
      default: send(ref<inserter<0>>{}, row);
    }
  }
  void on(ShipDue::Reader due) {
    send(ref<inserter<0>>{}, due.getRow());
    if (due.getRow().getRepeats() <= 1) return;
    auto next = timer<ShipDue>(20ms);
    next.setRow(due.getRow());
    next.getRow().setRepeats(due.getRow().getRepeats() - 1);
  }
};

struct bystander : entity<Exporter> {
  using requests = list<Ship>;
  void on(Ship::Reader row) { send(ref<inserter<1>>{}, row); }
};

class drill {
 public:
  explicit drill(const backlog_plan& plan) : plan_(plan), cluster_(options_of(plan), program()) {
    cluster_.allow_failure("the row is refused");
    cluster_.advance(3s);
    failing_.is_down = !plan.has_bad_row;
    failing_.has_bad_row = plan.has_bad_row;
  }

  std::string run() {
    flood();
    if (plan_.restarts) {
      for (const auto& name : cluster_.nodes()) cluster_.node(name).crash();
      for (const auto& name : cluster_.nodes()) cluster_.node(name).start();
      cluster_.advance(5s);
      flood();
    }
    auto problem = find_overdraft();
    if (problem.empty()) problem = find_stopped<bystander>(working_, /*count=*/2);
    const bool is_far = plan_.route == Ship::Route::OTHER_SERVICES;
    if (problem.empty() && plan_.has_bad_row)
      problem = is_far ? find_stopped<intake>(failing_, 20) : find_stopped<origin>(failing_, 20);
    return problem.empty() ? find_lasting_backlog() : problem;
  }

 private:
  static cluster_options options_of(const backlog_plan& plan) {
    const auto configure = [](cluster_config& config) {
      for (auto& each : config.nodes) each.memory_max = memory_max;
    };
    return {.seed = plan.seed,
            .partitions = plan.partitions,
            .replicas = plan.is_spread ? 1U : 0U,
            .configure = configure};
  }

  app program() {
    service exports{"exports"};
    exports.add<origin>("origin").add<forwarder>("forwarder").add<inserter<0>>("rows", &failing_);
    service other{"other"};
    other.add<bystander>("bystander").add<inserter<1>>("own-rows", &working_);
    service intakes{"intakes"};
    intakes.add<intake>("intake");
    service couriers{"couriers"};
    couriers.add<courier>("courier");
    return {.name = "backlogs",
            .services = plan_.route == Ship::Route::OTHER_SERVICES
                            ? std::vector{exports, other, intakes, couriers}
                            : std::vector{exports, other},
            .actors = {on_each_node<loader>("loader", &failing_)}};
  }

  template <class Sender>
  call_result<message::Empty> ship(const std::string& key, unsigned repeats = 1) {
    const auto fill = [&](Ship::Builder row) {
      row.setRoute(plan_.route);
      row.initPadding(row_bytes);
      row.setRepeats(repeats);
      row.setSender(key);
    };
    return cluster_.client_at("a").call<Ship>(ref<Sender>{key}, fill).wait();
  }

  call_result<message::Empty> ship_by_route(const std::string& key, unsigned repeats = 1) {
    if (plan_.route == Ship::Route::OTHER_SERVICES) return ship<intake>(key, repeats);
    return ship<origin>(key, repeats);
  }

  void flood() {
    const auto senders = plan_.has_bad_row ? 1 : outage_senders;
    const auto rows_per_call = plan_.route == Ship::Route::TIMER ? flood_rows / senders : 1;
    for (unsigned i = 0; i < flood_rows / rows_per_call; ++i) {
      ship_by_route(i % senders == 0 ? "hot" : std::to_string(i % senders), rows_per_call);
      cluster_.advance(20ms);
    }
    cluster_.advance(3s);
  }

  entities::outbox_status outbox_of(const std::string& node) {
    return cluster_.node(node).context()->entity_host->find_service("exports")->index.status();
  }

  std::string find_overdraft() {
    const auto share = entities::backlog_share(memory_max);
    std::uint64_t bytes_max = 0;
    for (const auto& name : cluster_.nodes()) {
      const auto held = outbox_of(name);
      bytes_max = std::max<std::uint64_t>(bytes_max, held.bytes + held.dead_letters * row_bytes);
    }
    if (bytes_max > share)
      return fmt::format("a backlog exceeds its share\n  {} of {} bytes", bytes_max, share);
    if (bytes_max < share / 8)
      return fmt::format("a backlog is refused early\n  {} bytes", bytes_max);
    return {};
  }

  /// Lets `count` further entities export one row each to `target`.
  template <class Sender>
  std::string find_stopped(const database& target, unsigned count) {
    for (unsigned i = 0; i < count; ++i) {
      const auto key = "sound" + std::to_string(i);
      if (const auto call = ship<Sender>(key); !call.done())
        return "a backlog stops others\n  " + call.error_message();
      if (!cluster_.advance_until([&] { return target.senders.contains(key); }, 5s))
        return "a backlog holds up the rows of others";
      cluster_.advance(300ms);  // A delivered message counts until it is acknowledged.
    }
    return {};
  }

  std::string find_lasting_backlog() {
    // Dead letters wait for an operator.
    if (plan_.route == Ship::Route::DEAD_LETTER) return {};
    failing_ = {};
    const auto is_drained = [this] {
      return std::ranges::all_of(cluster_.nodes(), [this](const std::string& name) {
        const auto held = outbox_of(name);
        return held.messages + held.timers == 0;
      });
    };
    if (!cluster_.advance_until(is_drained, 3min)) return "a backlog does not drain";
    cluster_.advance(300ms);  // The next heartbeats report the room.
    const auto call = ship_by_route("hot");
    return call.done() ? "" : "a sender stays refused\n  " + call.error_message();
  }

  backlog_plan plan_;
  database failing_;
  database working_;
  simulated_cluster cluster_;
};

}  // namespace
}  // namespace backlogs

backlog_plan draw_backlog_plan(choices& draw) {
  using route = Ship::Route;
  return {.seed = draw.stream("backlog").next(),
          .partitions = draw.on("backlog.partitions") ? 12U : 1U,
          .route = draw.pick("backlog.route", route::EFFECT,
                             {route::ACTOR, route::MESSAGE, route::TIMER, route::DEAD_LETTER,
                              route::OTHER_SERVICES},
                             0.8),
          .has_bad_row = draw.on("backlog.bad_row"),
          .restarts = draw.on("backlog.restart", 0.3),
          .is_spread = draw.on("backlog.spread", 0.3)};
}

std::string to_string(const backlog_plan& plan) {
  return fmt::format("rows pile up behind {} by the route {}, with {} partitions{}{}",
                     plan.has_bad_row ? "a bad row" : "an outage", kj::str(plan.route).cStr(),
                     plan.partitions, plan.is_spread ? " of one replica" : "",
                     plan.restarts ? " and a restart" : "");
}

std::string find_spreading_backlog(const backlog_plan& plan) {
  return backlogs::drill{plan}.run();
}

}  // namespace understudy::swarm
