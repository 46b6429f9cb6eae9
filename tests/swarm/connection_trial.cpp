#include "tests/swarm/connection_trial.hpp"

#include "runtime/node/telemetry/metrics.hpp"

#include <sstream>

namespace understudy::swarm {
namespace {

/// Echoes each line. Its first letter says when.
struct line_echo : connection {
  void on_bytes(std::string_view bytes) override {
    for (const char each : bytes) {
      line += each;
      if (each == '\n') on_line(std::exchange(line, {}));
    }
  }
  void on_line(const std::string& text) {
    const auto reply = [this, text](const auto&) { write(text); };
    switch (text[0]) {
      case 'c': return call<Idle>(ref<clerk>{node().name}).then(reply);
      case 'j': return run_job([] {}).then(reply);
      case 'q': return close();
      case 'x': throw std::runtime_error{planned_exception};
      case 'b': return write(std::string(5000, '\n') + text);
      case 'p': pause_reading(), after(50ms, [this] { resume_reading(); }); [[fallthrough]];
      default: write(text);
    }
  }

  std::string line;
};

}  // namespace

app_actor make_line_actors() {
  return on_each_connection<line_echo>("lines");
}

void connection_trial::start_client() {
  const auto hosts = cluster_.reachable();
  if (hosts.empty()) return;
  auto& host = cluster_.world().node(one_of(random_, hosts));
  auto& added = clients_.emplace_back(client{{host, "lines"}, host.name(), host.start_count()});
  for (auto count = random_.between(1, 8); count > 0; --count)
    cluster_.world().after(random_.between(0s, plan_.length / 4), [this, &added] { act(added); });
}

void connection_trial::act(client& self) {
  if (self.has_ended_input) return;
  self.socket.set_reading(random_.bernoulli(0.7));
  const std::string letters = random_.bernoulli(0.1) ? "ecqx" : "eccjbp";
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
