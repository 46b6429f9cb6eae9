#pragma once
/// The program that the swarm runs. A cluster has some of these parts:
///
/// - `kv`, the sample.
/// - `shop`, with the entities below. Each piece of background work ends by delivering a *mark* to
///   an inbox, where the workload finds work that was lost or repeated.
/// - `depot`, which takes the inboxes, so that messages cross services and patterns.
/// - `echo`, an actor on each node, and `desk`, a singleton.
/// - The actors of plain_actors.hpp, which the deployment adds.
/// - `counter`, which the second version of the program adds. That version also inserts a step.

#include <understudy/app.hpp>
#include <understudy/steps.hpp>

#include <map>
#include <set>

#include "tests/swarm/work.capnp.h"

namespace understudy::swarm {

/// What the handlers have done outside the replicated state. The first maps have the job's id as
/// key.
struct outside_world {
  bool has_faulty_code = false;  ///< True once the program has that of faulty_code.hpp.
  std::function<duration()> now;
  std::map<std::uint64_t, int> executions;  ///< By `echo` and `desk`.
  std::map<std::uint64_t, std::set<std::string>> effect_ids;
  std::map<std::uint64_t, std::set<Order::Action>> actions;  ///< By the partners of a `journey`.
  std::map<std::uint64_t, duration> last_handled_at;         ///< By any handler of the job's work.
  /// The singleton's epoch at the start of each of its handlers, by virtual time and node.
  std::map<std::pair<duration, std::string>, std::uint64_t> fencing_tokens;
  std::vector<span> spans;
  bool has_run_second_version = false;
  bool has_parallel_entities = false;  ///< Set by the deployment.
  bool has_echo = false;               ///< Set by the deployment.
  /// Runs an attempt of the effect `carrier`, whose number is the second argument.
  std::function<void(Trip::Reader, unsigned)> on_trip;
};

enum class mark_kind : std::uint64_t {
  done,
  failed,
  reserved,
  released,
  refunded,
  fired_early,
  abandoned,
  pay_not_undone,
  deliver_not_undone,
  count
};
constexpr std::uint64_t mark_of(std::uint64_t id, mark_kind kind) {
  return id * static_cast<std::uint64_t>(mark_kind::count) + static_cast<std::uint64_t>(kind);
}
/// Returns the key of the inbox for the job `id`. A fan-out reaches `fan_out_copies` inboxes.
std::string inbox_key(std::uint64_t id, int copy = 0);
inline constexpr int fan_out_copies = 3;
/// Returns the text that names the job `id` within a request.
std::string tag_of(std::uint64_t id);
/// Returns the first tag_of() in the bytes of a request, or an empty string.
std::string find_tag(std::string_view request);

/// Replies with the sum of its shares, so that the checks of counters cover counters in a map.
struct tally : entity<Tally> {
  using requests = list<Add, Get>;
  /// Refuses visitors and eve. The program's own calls have no name either, and must pass.
  bool allow(const principal& who) const { return !who.name.empty() && who.name != "eve"; }
  void on(Add::Reader add, Total::Builder out);
  void on(Get::Reader get, Total::Builder out) const;
};

struct inbox : entity<Marks> {
  using messages = list<Deliver, Ask>;
  static constexpr bool tolerates_repeats = true;
  void on(Deliver::Reader deliver);
  void on(Ask::Reader ask);
};

/// Sends a message, sets a timer or starts an effect.
struct courier : entity<Progress> {
  using requests = list<Publish>;
  using messages = list<answer<Ask>, answer<Charge>, Due, Cancel>;
  static constexpr bool tolerates_repeats = true;
  void on(Publish::Reader publish);
  void on(answer<Ask> asked);
  void on(answer<Charge> charged);
  void on(Due::Reader due);
  void on(Cancel::Reader due) { cancel<Charge>(std::to_string(due.getId())); }

 private:
  void deliver(std::uint64_t id, mark_kind kind);
};

/// Sets a timer of minutes, which a client may cancel. The key is the id of the job that sets it.
struct reminder : entity<Reminder> {
  using requests = list<Arm, Disarm>;
  using messages = list<Due>;
  static constexpr bool tolerates_repeats = true;
  /// The events of the state count 1 each, except for the cancellation.
  static constexpr std::int64_t disarmed = 1000;
  void on(Arm::Reader arm);
  /// Replies with 1 if it has cancelled the timer, and otherwise with 0.
  void on(Disarm::Reader, Total::Builder out);
  void on(Due::Reader due);
};

/// Replies late, or fans out over a table.
struct board : entity<Progress> {
  using tables = list<table<Total, "followers">>;
  using requests = list<Await, Publish>;
  using messages = list<answer<Ask>>;
  void on(Await::Reader await, responder<Total> client);
  void on(answer<Ask> asked);
  void on(Publish::Reader publish);
};

struct saga : steps<saga, Progress> {
  using requests = list<Await>;
  using messages = list<Due>;
  static auto plan() {
    return std::array{step{"reserve", &saga::reserve, &saga::release},
                      step{"linger", &saga::linger}, step{"charge", &saga::charge, &saga::refund}};
  }
  void on(Await::Reader await, responder<Total> client);
  void on(Due::Reader) {}
  void reserve() { deliver(mark_kind::reserved); }
  void release() { deliver(mark_kind::released); }
  void linger();
  void charge();
  void refund() { deliver(mark_kind::refunded); }
  void finished(const ending& end);

 private:
  void deliver(mark_kind kind);
};

/// The child flow of a journey, whose last step is final.
struct parcel : steps<parcel, Parcel> {
  using messages = list<Await, Due>;
  static auto plan() {
    return std::array{step{"reserve", &parcel::reserve, &parcel::release},
                      step{"linger", &parcel::linger}, step{"ship", &parcel::ship}.as_final()};
  }
  void on(Await::Reader await, responder<Total> parent);
  void on(Due::Reader) {}
  void reserve() { deliver(mark_kind::reserved); }
  void release() { deliver(mark_kind::released); }
  void linger();
  void ship();
  void finished(const ending&) { reply<Total>(read().getRequest()); }

 private:
  void deliver(mark_kind kind);
};

/// Pays, and starts a parcel. Its timeout, its client or an operator may cancel it at any time.
struct journey : steps<journey, Journey> {
  using requests = list<Await>;
  using messages = list<Due, Cancel, answer<Await>>;
  static auto plan() {
    return std::array{step{"pay", &journey::pay, &journey::refund}.within(std::chrono::seconds{1}),
                      step{"deliver", &journey::deliver}};
  }
  void on(Await::Reader await, responder<Total> client);
  void on(Due::Reader) { fail("too late"); }
  void on(Cancel::Reader) { timer<Due>(now_ms(), "cancel"); }
  void on(answer<Await> delivered) {
    if (delivered.done()) next();
  }
  void pay();
  void refund();
  void deliver();
  void finished(const ending& end);
};

/// The number of attempts that a node runs at a time for the effect `carrier` (effect_turns.hpp).
inline constexpr unsigned carrier_slots = 3;

/// Sends trips to the effect `carrier`.
struct shipper : entity<Progress> {
  using requests = list<Haul>;
  static constexpr bool tolerates_repeats = true;
  void on(Haul::Reader haul, Total::Builder);
};

/// Like a shipper, but awaits its trips and may reply later, and so is subject to backpressure.
struct broker : entity<Progress> {
  using requests = list<Haul>;
  using messages = list<answer<Trip>>;
  void on(Haul::Reader haul, responder<Total> client);
  void on(answer<Trip>) {}
};

struct desk : actor {
  using requests = list<Once>;
  explicit desk(outside_world* outside) : outside_(outside) {}
  void on(Once::Reader once, Total::Builder out);

 private:
  outside_world* outside_;
};

struct echo : actor {
  using requests = list<Once, Repeatable>;
  using idempotent = list<Repeatable>;
  explicit echo(outside_world* outside) : outside_(outside) {}
  void on(Once::Reader once, Total::Builder out);
  void on(Repeatable::Reader repeatable, Total::Builder out);

 private:
  outside_world* outside_;
};

/// Returns the program with the services and singletons of `config`. The entities of all programs
/// report to the `outside` of the newest call, so only one cluster may run at a time.
app make_application(const cluster_config& config, outside_world& outside);

}  // namespace understudy::swarm
