#include "runtime/node/node_watcher.hpp"

#include "runtime/caf/post.hpp"

#include <caf/actor_cast.hpp>

#include <algorithm>
#include <map>
#include <utility>

namespace understudy {

std::string to_string(node_change change) {
  switch (change) {
    case node_change::joined: return "joined";
    case node_change::reachable: return "reachable";
    case node_change::unreachable: return "unreachable";
    case node_change::restarted: return "restarted";
    case node_change::removed: return "removed";
  }
  return "unknown";
}

/// Remembers what the callback has been told about each node.
class node_watcher::member_table : public std::enable_shared_from_this<member_table> {
 public:
  member_table(const node_context& node, caf::actor_addr host, callback f)
      : clock_(node.ports.clock),
        first_contact_timeout_(
            std::max<duration>(node.timing.heartbeat_timeout, first_contact_time)),
        host_(std::move(host)),
        report_(std::move(f)) {}

  void apply(const node_status_changed& status) {
    if (status.cause == status_cause::removal) return remove(status.name);
    auto& known = find_or_add(status.name);
    if (status.state == node_state::suspected) set_unreachable(status.name, known);
    if (status.state != node_state::alive) return;
    const auto previous = std::exchange(known.incarnation, status.incarnation);
    if (previous != 0 && previous != status.incarnation) {
      set_unreachable(status.name, known);
      report_(status.name, node_change::restarted);
    }
    if (std::exchange(known.last, node_change::reachable) != node_change::reachable)
      report_(status.name, node_change::reachable);
  }

 private:
  struct member {
    time_point joined_at;
    node_change last = node_change::joined;
    std::uint64_t incarnation = 0;  ///< The process that was last reachable, or 0.
  };

  member& find_or_add(const std::string& name) {
    const auto [found, is_new] = members_.try_emplace(name, member{clock_->now()});
    if (!is_new) return found->second;
    // The monitor never suspects a node that it has never heard.
    clock_->after(first_contact_timeout_, caf::actor_cast<caf::actor>(host_),
                  task{[weak = weak_from_this(), name, joined_at = found->second.joined_at] {
                    if (const auto self = weak.lock()) self->check_first_contact(name, joined_at);
                  }});
    report_(name, node_change::joined);
    return found->second;
  }

  void check_first_contact(const std::string& name, time_point joined_at) {
    const auto found = members_.find(name);
    if (found != members_.end() && found->second.joined_at == joined_at &&
        found->second.last == node_change::joined)
      set_unreachable(name, found->second);
  }

  void set_unreachable(const std::string& name, member& known) {
    if (std::exchange(known.last, node_change::unreachable) != node_change::unreachable)
      report_(name, node_change::unreachable);
  }

  void remove(const std::string& name) {
    auto removed = members_.extract(name);
    if (!removed) return;
    set_unreachable(name, removed.mapped());
    report_(name, node_change::removed);
  }

  std::shared_ptr<clock> clock_;
  duration first_contact_timeout_;
  caf::actor_addr host_;
  callback report_;
  std::map<std::string, member> members_;
};

node_watcher::node_watcher(const node_context& node, const caf::actor& host, callback f)
    : members_(std::make_shared<member_table>(node, host.address(), std::move(f))) {
  const auto apply = [weak = std::weak_ptr{members_}](const node_status_changed& status) {
    if (const auto members = weak.lock()) members->apply(status);
  };
  const node_status_changed own{.node = node.id, .state = node_state::alive, .name = node.name};
  post(host, task{[apply, own] { apply(own); }});
  post(node.registry->find(monitor_key()), watch_nodes{.watcher = host, .on_change = apply});
}

}  // namespace understudy
