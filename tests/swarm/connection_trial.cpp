#include "tests/swarm/connection_trial.hpp"

#include "runtime/node/telemetry/metrics.hpp"
#include "tests/swarm/application.hpp"

#include <sstream>

#include "tests/support/fragile.capnp.h"

namespace understudy::swarm {
namespace {

/// Counts the calls that the connections make for their clients.
struct command_counter : actor {
  using requests = list<fragile::Provoke>;

  explicit command_counter(actor_ledger* shared) : ledger(*shared) {}
  void on(fragile::Provoke::Reader command) { ++ledger.commands[command.getKey()].runs; }

  actor_ledger& ledger;
};

/// Echoes each line. Its first letter says when.
struct line_echo : connection {
  explicit line_echo(actor_ledger* shared) : ledger(*shared) {}

  void stop() {
    has_stopped = true;
    for (const auto& text : last_wills) run(text);
  }
  void run(const std::string& text) {
    const auto fill = [&](auto command) { command.setKey(text); };
    call<fragile::Provoke>(ref<command_counter>{node().name}, fill).then([this, text](auto) {
      if (has_stopped) ledger.violation = "a callback of a connection runs after stop()";
      write(text);
    });
  }
  void on_bytes(std::string_view bytes) override {
    for (const char each : bytes) {
      line += each;
      if (each == '\n') on_line(std::exchange(line, {}));
    }
  }
  void on_line(const std::string& text) {
    const auto reply = [this, text](const auto&) { write(text); };
    ++ledger.commands[text].deliveries;
    switch (text[0]) {
      case 'r': return run(text);
      case 'w': return last_wills.push_back(text);
      case 'c': return call<Idle>(ref<clerk>{node().name}).then(reply);
      case 'j': return run_job([] {}).then(reply);
      case 'v': return reply_after_watch(text);
      case 'q':
        // The tasks that send or reject these calls are still in the mailbox when stop() runs.
        call<Get>(ref<tally>{"quitters"});
        call<Get>(ref<tally>{""});
        return close();
      case 'x': throw std::runtime_error{planned_exception};
      case 'b': return write(std::string(5000, '\n') + text);
      case 'p': pause_reading(), after(50ms, [this] { resume_reading(); }); [[fallthrough]];
      default: write(text);
    }
  }
  void reply_after_watch(const std::string& text) try {
    const auto reply = [this, text](const auto&...) {
      if (!watches.contains(text)) return;
      write(text);
      watches.extract(text).mapped().cancel();
    };
    watches[text] = watch(ref<tally>{"quitters"}, [reply](const update<Tally>&) { reply(); });
    after(500ms, [reply] { reply(); });  // A watch has no timeout of its own.
  } catch (const std::invalid_argument&) {
    write(text);  // This scenario has no service with entities.
  }

  actor_ledger& ledger;
  std::map<std::string, watch_handle> watches;  ///< By line.
  std::string line;
  std::vector<std::string> last_wills;
  bool has_stopped = false;
};

/// Starts and stops in several steps.
struct patient_line_echo : line_echo {
  using line_echo::line_echo;

  coroutine<> start() {
    co_await after(2ms);
    if (!line.empty()) ledger.violation = "input arrives before start() has ended";
  }
  coroutine<> stop() {
    has_stopped = true;
    co_await after(2ms);
    for (const auto& text : last_wills) {
      const auto fill = [&](auto command) { command.setKey(text); };
      co_await call<fragile::Provoke>(ref<command_counter>{node().name}, fill);
    }
  }
};

}  // namespace

void add_line_actors(app& application, actor_ledger& ledger) {
  application.actors.push_back(on_each_node<command_counter>("commands", &ledger));
  application.actors.push_back(ledger.has_coroutine_steps
                                   ? on_each_connection<patient_line_echo>("lines", &ledger)
                                   : on_each_connection<line_echo>("lines", &ledger));
}

void connection_trial::start_client() {
  const auto hosts = cluster_.reachable();
  if (hosts.empty()) return;
  auto& host = cluster_.world().node(one_of(random_, hosts));
  const auto address = "192.0.2." + std::to_string(random_.between(1, 3));
  auto& added = clients_.emplace_back(
      client{{host, "lines", /*is_exact=*/false, address}, host.name(), host.start_count()});
  if (random_.bernoulli(0.25)) return send_and_hang_up(added);
  for (auto count = random_.between(1, 8); count > 0; --count)
    cluster_.world().after(random_.between(0s, plan_.length / 4), [this, &added] { act(added); });
}

void connection_trial::send_and_hang_up(client& self) {
  for (auto count = random_.between(1, random_.bernoulli(0.2) ? 600 : 20); count > 0; --count) {
    const char letter = random_.bernoulli(0.1) ? 'w' : 'r';
    self.socket.send(self.commands.emplace_back(letter + std::to_string(++line_count_) + "\n"));
  }
  self.socket.close();
}

/// Describes a command of `of` that has not run as often as it must, or returns an empty string.
std::string connection_trial::find_miscounted_command(const client& of) const {
  const bool must_arrive = !has_lost_clients(of) && !plan_.absence;
  const bool must_run = must_arrive && plan_.faults.empty();
  for (const auto& line : of.commands) {
    const auto [deliveries, runs] = ledger_.commands[line];
    if (deliveries > 1 || runs > 1) return "a command has run twice\n  " + line;
    if ((must_arrive && deliveries == 0) || (must_run && runs == 0))
      return "a command is lost after its client has hung up\n  " + line;
  }
  return {};
}

void connection_trial::act(client& self) {
  if (self.has_ended_input) return;
  self.socket.set_reading(random_.bernoulli(0.7));
  const std::string letters = random_.bernoulli(0.1) ? "ecqx" : "eccjbpv";
  const bool floods = random_.bernoulli(0.05);
  for (auto count = floods ? 300 : random_.between(1, 6); count > 0; --count) {
    const char letter = floods ? 'c' : letters[random_.between(0, letters.size() - 1)];
    const auto line = letter + std::to_string(++line_count_);
    self.may_lose_replies |= letter == 'q' || letter == 'x';
    self.unanswered.insert(line);
    self.socket.send(line + "\n");
  }
  self.has_ended_input = random_.bernoulli(0.15);
  if (!self.has_ended_input) return;
  const bool leaves = random_.bernoulli(0.3);
  self.socket.close(/*still_reads=*/!leaves);
  self.may_lose_replies |= leaves || plan_.absence;  // An actor outlives its input by five minutes.
}

/// Returns true if the node of a client has ended connections for a reason of its own.
bool connection_trial::has_lost_clients(const client& of) const {
  const auto& host = cluster_.world().node(of.node);
  if (!host.running() || host.stopping() || host.start_count() != of.process ||
      cluster_.damage.failing_disks.contains(of.node))
    return true;
  return host.context()
             ->metrics
             ->make_counter("understudy_connections_dropped_total", "",
                            {{"protocol", "lines"}, {"outcome", "evicted"}})
             .value() > 0;
}

std::string connection_trial::finish(duration limit) {
  for (auto& each : clients_) {
    each.has_ended_input = true;
    each.socket.set_reading(true);
    each.socket.close(/*still_reads=*/true);
  }
  for (auto& each : clients_) {
    if (std::exchange(each.is_checked, true)) continue;
    if (!cluster_.world().run_until([&] { return !each.socket.is_open(); }, limit))
      return "a connection stays open after the end of its input\n  on " + each.node;
    if (!cluster_.world().run_until([&] { return find_miscounted_command(each).empty(); }, limit))
      return find_miscounted_command(each);
    const auto& bytes = each.socket.received();
    std::istringstream lines{bytes.substr(0, bytes.rfind('\n') + 1)};
    for (std::string line; lines >> line;)
      if (each.unanswered.erase(line) == 0)
        return "a client gets a reply that it has not asked for\n  " + line + " on " + each.node;
    if (!each.unanswered.empty() && !each.may_lose_replies && !has_lost_clients(each))
      return "a client misses a reply\n  " + *each.unanswered.begin() + " on " + each.node;
  }
  return {};
}

}  // namespace understudy::swarm
