#include "tests/actors/failover/active_active/balancer/routed_cluster.hpp"

#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <algorithm>

namespace understudy::test {

namespace {

using namespace std::chrono_literals;

class routed_client final : public node_actor {
 public:
  routed_client(caf::actor_config& config, node_ptr node, std::shared_ptr<routed_load> load)
      : node_actor(config, std::move(node)), load_(std::move(load)) {}

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("client"));
    next();
    return serve({});
  }

 private:
  void next() {
    after(load_->interval, [this] {
      if (!load_->stopped) submit();
      next();
    });
  }

  void submit() {
    const auto number = load_->requests.size();
    const bool charge = load_->charge_every > 0 && number % load_->charge_every == 0;
    load_->requests.push_back({.number = number,
                               .idempotent = !charge,
                               .submitted = load_->now(),
                               .text = {},
                               .node = {}});
    call_any_echo(*this, charge, number, {},
                  std::bind_front(&routed_client::on_outcome, this, number));
  }

  void on_outcome(std::uint64_t number, const call_outcome& o) {
    auto& r = load_->requests.at(number);
    if (!r.open) throw std::logic_error{"a second outcome of " + std::to_string(r.number)};
    r.open = false;
    r.completed = load_->now();
    r.kind = o.kind;
    r.text = o.text;
    if (o.kind != outcome_kind::done) return;
    capnp::FlatArrayMessageReader reader{as_words(o.reply)};
    auto echoed = reader.getRoot<Echoed>();
    if (echoed.getNumber() != r.number)
      throw std::logic_error{"the reply belongs to another request"};
    r.node = echoed.getNode().cStr();
  }

  std::shared_ptr<routed_load> load_;
};

}  // namespace

const std::vector<std::string>& routed_cluster::backends() {
  static const std::vector<std::string> names{"a", "b", "c"};
  return names;
}

routed_cluster::routed_cluster(std::uint64_t seed)
    : sim_(
          {.nodes = {"a", "b", "c", "client"},
           .seed = seed,
           .auto_start = false,
           .restart_delay = 200ms},
          [this](caf::actor_system& system, const node_ptr& node) { return start(system, node); }) {
  load_->now = [this] { return sim_.now(); };
  for (const auto& name : sim_.nodes()) sim_.node(name).start();
}

caf::actor routed_cluster::start(caf::actor_system& system, const node_ptr& node) {
  supervisor_spec spec;
  spec.name = "node " + node->name;
  spec.children.push_back({.name = "heartbeat monitor", .start = [node](auto& child_system) {
                             return spawn_heartbeat_monitor(child_system, node, nullptr);
                           }});
  spec.children.push_back({.name = "actor proxy", .start = [node](auto& child_system) {
                             return spawn_echo_proxy(child_system, node);
                           }});
  if (node->name == "client")
    spec.children.push_back({.name = "client", .start = [node, load = load_](auto& child_system) {
                               return child_system.template spawn<routed_client>(node, load);
                             }});
  else
    spec.children.push_back(
        {.name = "echo", .start = [node, count = executions_](auto& child_system) {
           return on_each_node<echo_actor>("echo", count).start(child_system, node);
         }});
  return spawn_supervisor(system, node, std::move(spec)).root;
}

void routed_cluster::finish() {
  load_->stopped = true;
  const auto ended = [this] {
    return std::none_of(load_->requests.begin(), load_->requests.end(),
                        [](const request_record& r) { return r.open; });
  };
  if (!sim_.run_until(ended, 10s)) sim_.fail("some requests have no outcome after 10 s");
  for (const auto& r : load_->requests) {
    const auto times = (*executions_)[r.number];
    const auto label = "request " + std::to_string(r.number);
    if (!r.idempotent && times > 1)
      sim_.fail(label + " was executed " + std::to_string(times) + " times");
    if (r.kind == outcome_kind::done && times == 0)
      sim_.fail(label + " is done, but was never executed");
    if (r.kind == outcome_kind::rejected && times > 0)
      sim_.fail(label + " was rejected and executed");
  }
}

std::vector<request_record> routed_cluster::failed(bool all) const {
  std::vector<request_record> found;
  for (const auto& r : load_->requests)
    if (!r.open && r.kind != outcome_kind::done && (all || r.idempotent)) found.push_back(r);
  return found;
}

std::map<std::string, int> routed_cluster::answered_by(duration since) const {
  std::map<std::string, int> counts;
  for (const auto& r : load_->requests)
    if (!r.open && r.submitted >= since && r.kind == outcome_kind::done) ++counts[r.node];
  return counts;
}

duration routed_cluster::slowest(duration since) const {
  duration most{0};
  for (const auto& r : load_->requests)
    if (!r.open && r.idempotent && r.submitted >= since)
      most = std::max(most, r.completed - r.submitted);
  return most;
}

}  // namespace understudy::test
