#include "runtime/node/node_watcher.hpp"

#include "runtime/caf/post.hpp"

#include <map>
#include <utility>

namespace understudy {

struct node_watcher::member_table {
  void apply(const node_status_changed& status) {
    const bool is_gone =
        status.state == node_state::suspected || status.cause == status_cause::removal;
    if (!is_gone && status.state != node_state::alive) return;

    // A restart loses the node's state, so the node leaves the set even if it was never suspected.
    const auto known_incarnation = std::exchange(incarnations[status.name], status.incarnation);
    const bool has_restarted = known_incarnation != status.incarnation;
    if ((is_gone || has_restarted) && reachable.contains(status.name)) {
      reachable.erase(status.name);
      report(reachable);
    }

    if (is_gone) {
      incarnations.erase(status.name);
    } else if (!reachable.contains(status.name)) {
      reachable.insert(status.name);
      report(reachable);
    }
  }

  callback report;
  std::set<std::string> reachable = {};
  std::map<std::string, std::uint64_t> incarnations = {};  ///< Of the reachable nodes.
};

node_watcher::node_watcher(const node_context& node, const caf::actor& host, callback f)
    : members_(std::make_shared<member_table>(member_table{std::move(f)})) {
  const auto apply = [weak = std::weak_ptr{members_}](const node_status_changed& status) {
    if (const auto members = weak.lock()) members->apply(status);
  };

  // The monitor reports only the other nodes, so the own node is announced here, and first.
  const node_status_changed own{.node = node.id, .state = node_state::alive, .name = node.name};
  post(host, task{[apply, own] { apply(own); }});
  post(node.registry->find(monitor_key()), watch_nodes{.watcher = host, .on_change = apply});
}

}  // namespace understudy
