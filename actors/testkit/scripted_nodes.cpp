#include "actors/testkit/scripted_nodes.hpp"

#include "runtime/node/cluster/node_status.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <map>
#include <vector>

namespace understudy::detail {

namespace {

class scripted_nodes final : public node_actor {
 public:
  scripted_nodes(caf::actor_config& config, node_ptr context)
      : node_actor(config, std::move(context)) {
    register_as(monitor_key());
  }

  caf::behavior make_behavior() override {
    return serve({}, {[this](const watch_nodes& watch) { add_watcher(watch); },
                      [this](const scripted_node_change& next) { apply(next); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    watchers_.clear();
  }

 private:
  void add_watcher(const watch_nodes& watch) {
    watchers_.push_back(watch);

    // A new watcher first learns the current status of each node.
    for (const auto& [name, status] : nodes_) notify(watch, status);
  }

  static void notify(const watch_nodes& watch, const node_status_changed& status) {
    if (watch.on_change)
      post(watch.watcher, task{[f = watch.on_change, status] { f(status); }});
    else
      post(watch.watcher, status);
  }

  void apply(const scripted_node_change& next) {
    auto& status = nodes_[next.name];
    status = {.node = node_id_of(next.name),
              .state = next.is_reachable ? node_state::alive : node_state::suspected,
              .name = next.name};

    // Publish the view first, so that a watcher finds a new node in it.
    publish_view();
    for (const auto& each : watchers_) notify(each, status);
  }

  /// Publishes a view with this node and all nodes that the test has named so far.
  void publish_view() const {
    cluster_view next{.version = node().view()->version + 1, .nodes = {{node().id, node().name}}};
    for (const auto& [name, status] : nodes_) next.nodes.push_back({status.node, name});
    std::ranges::sort(next.nodes, {}, &peer::name);
    node().views->publish(std::move(next));
  }

  std::map<std::string, node_status_changed> nodes_;
  std::vector<watch_nodes> watchers_;
};

}  // namespace

caf::actor spawn_scripted_nodes(caf::actor_system& system, const node_ptr& node) {
  return system.spawn<scripted_nodes>(node);
}

}  // namespace understudy::detail
