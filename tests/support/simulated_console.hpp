#pragma once
/// The operator's tools for a simulated cluster: `status`, `/readyz`, the commands of `nodes`, and
/// `recover`. Each function advances the time until the nodes have answered.

#include "actors/admin/status/node_status.hpp"
#include "actors/admin/status/readiness.hpp"
#include "actors/admin/status/verdict.hpp"
#include "actors/cluster/metadata/recovery_plan.hpp"
#include "messages/text.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/simulation/simulation.hpp"

#include <capnp/message.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <deque>

namespace understudy {

/// Returns the status of `node`, or null if the node does not respond.
inline std::shared_ptr<const node_snapshot> snapshot_of(sim::node& node) {
  const auto admin = node.running() ? node.context()->registry->find(admin_key()) : caf::actor{};
  if (!admin || node.paused()) return nullptr;
  const auto reply = std::make_shared<std::shared_ptr<const node_snapshot>>();
  node.call([&] { post(admin, node_snapshot_query{[reply](const auto& got) { *reply = got; }}); });
  (void)node.run_until([&] { return *reply != nullptr; }, std::chrono::seconds{1});
  return node.running() ? *reply : nullptr;
}

class simulated_console {
 public:
  using names = std::vector<std::string>;

  simulated_console(simulation& world, const cluster_config& config)
      : world_(world), layout_(layout_of(config)) {
    use_services_of(config);
  }

  /// Switches to the version of the program that has the services of `config`.
  void use_services_of(const cluster_config& config) {
    layout_.services = layout_of(config).services;
    services_.clear();
    for (const auto& each : layout_.services) services_.push_back({each.name, each.partitions});
  }

  /// Returns the error of /readyz on `node`, or an empty string if the node is ready.
  std::string unready_reason(const std::string& node) {
    const auto snapshot = snapshot_of(world_.node(node));
    if (!snapshot) return "the node does not respond";
    return unready_reason(*world_.node(node).context(), *snapshot);
  }
  std::string unready_reason(const node_context& node, const node_snapshot& snapshot) const {
    return understudy::unready_reason(node, snapshot, services_in(node, snapshot));
  }

  /// Returns the rule of /readyz that the running `node` breaks, if any.
  std::optional<unreadiness> find_unreadiness(const std::string& node) {
    const auto snapshot = snapshot_of(world_.node(node));
    if (!snapshot) return unreadiness{readiness_rule::node_works, "the node does not respond"};
    const auto& context = *world_.node(node).context();
    return understudy::find_unreadiness(context, *snapshot, services_in(context, *snapshot));
  }

  /// Returns the newest view of the nodes that respond.
  view_ptr view() {
    survey();
    return layout_.view;
  }
  /// Returns the view in the last reply to a command() that had one.
  view_ptr replied_view() const { return *replied_view_; }

  /// The result is valid until the next call of any function.
  cluster_health health() {
    survey();
    std::vector<node_observation> observations;
    for (const auto& name : layout_.nodes) {
      observations.push_back({name});
      if (statuses_.contains(name)) observations.back().status = statuses_.at(name);
    }
    return assess_cluster(layout_, observations);
  }
  std::vector<finding> findings() { return findings_of(health()); }
  finding verdict() { return verdict_of(findings()); }
  bool finds(finding_code code) { return std::ranges::count(findings(), code, &finding::code) > 0; }

  /// Returns one line "LEVEL: REASON; NEXT STEP" for the verdict, and for each further finding.
  std::string status() {
    auto found = findings();
    found.front() = verdict_of(found);
    std::string text;
    for (const auto& each : found)
      text += fmt::format("{}: {}; {}\n", name_of(each.level), each.reason, each.next_step);
    return text;
  }

  /// Acts like SIGTERM on a node with `--stop-wait`. The caller stops the node once may_stop() has
  /// it.
  void signal(const std::string& node) {
    const auto& context = *world_.node(node).context();
    context.departure->stopping_since_ms = context.cluster_time_ms();
  }
  /// Returns the signalled nodes whose wait is over. All of them decide at the same moment.
  names may_stop() {
    const auto current = health();
    names found;
    for (const auto& each : current.nodes) {
      const auto since = each.status ? each.status->getStoppingSinceMillis() : 0;
      if (since == 0) continue;
      const std::chrono::milliseconds waited{world_.node(each.name).context()->cluster_time_ms() -
                                             since};
      const auto advice = advise_stop(*layout_.view, current, each.name);
      if (!advice.is_worth_waiting ||
          (advice.obstacle.empty() && waited >= node_departure::notice_time))
        found.push_back(each.name);
    }
    return found;
  }

  /// Sends a command through a running node. Returns the error, or an empty string.
  std::string command(const std::function<void(message::ClusterCommand::Builder)>& fill) {
    survey();
    std::erase_if(statuses_, [this](const auto& each) {
      return !world_.node(each.first).running() || world_.node(each.first).paused();
    });
    if (statuses_.empty()) return "no node responds";
    auto chosen = statuses_.rbegin()->first;
    for (const auto& each : statuses_)
      if (layout_.view->find(node_id_of(each.first))->membership == node_membership::active)
        chosen = each.first;
    auto& node = world_.node(chosen);
    const auto error = std::make_shared<std::optional<std::string>>();
    node.call([&] {
      send_cluster_command(*node.context(), fill, [error, replied = replied_view_](auto reply) {
        *error = reply ? "" : reply.error().text;
        if (reply && reply->hasView())
          *replied = std::make_shared<const cluster_view>(*decode_view(text_of(reply->getView())));
      });
    });
    (void)world_.run_until([&] { return error->has_value(); }, std::chrono::seconds{20});
    return error->value_or("no reply");
  }

  /// Like recover(), but returns once the cluster has accepted the plan.
  std::string start_recovery(const names& lost) {
    for (int attempt = 0;; ++attempt) {
      survey();
      const auto plan = metadata::plan_recovery(*layout_.view, lost, statuses_);
      if (!plan && plan.error().code == errc::unreachable && attempt < 20) {
        world_.run_for(std::chrono::milliseconds{500});
        continue;
      }
      if (!plan) return plan.error().text;
      if ((*plan).order.groups.empty()) return "no group lacks a majority";
      const auto error =
          command([&](auto out) { metadata::write_order((*plan).order, out.initRecover()); });
      return error.empty() ? fmt::format("{}", fmt::join((*plan).description, "\n")) : error;
    }
  }

  /// Runs `recover --lost`. Returns the plan, or the error.
  std::string recover(const names& lost) {
    const auto output = start_recovery(lost);
    for (int attempt = 0; attempt < 60; ++attempt) {
      survey();
      if (!metadata::is_recovery_pending(*layout_.view, statuses_)) return output;
      world_.run_for(std::chrono::milliseconds{500});
    }
    return "the recovery has not finished";
  }

 private:
  /// Collects the status of all nodes, and the newest view.
  void survey() {
    statuses_.clear();
    arenas_.clear();
    view_ptr newest;
    for (const auto& name : names{world_.nodes()}) {
      auto& node = world_.node(name);
      const auto snapshot = snapshot_of(node);
      if (!snapshot) continue;
      auto out = arenas_.emplace_back().initRoot<message::NodeStatus>();
      fill_node_status(out, *node.context(), *snapshot, services_in(*node.context(), *snapshot),
                       true);
      statuses_[name] = out;
      if (!newest || snapshot->cluster->version > newest->version) newest = snapshot->cluster;
    }
    if (newest) layout_.adopt(newest);
    std::erase_if(statuses_,
                  [this](const auto& each) { return !layout_.view->find(node_id_of(each.first)); });
  }

  /// Returns the services of the version of the program that `node` runs.
  std::vector<reported_service> services_in(const node_context& node,
                                            const node_snapshot& snapshot) const {
    auto all = services_;
    if (const auto* own = snapshot.cluster->find(node.id))
      std::erase_if(all, [&](const auto& each) {
        return std::ranges::count(own->missing_groups, each.name) > 0;
      });
    for (const auto& [name, replicas] : snapshot.services)
      if (std::ranges::count(all, name, &reported_service::name) == 0)
        all.push_back({name, static_cast<std::uint32_t>(replicas.size())});
    return all;
  }

  simulation& world_;
  std::shared_ptr<view_ptr> replied_view_ = std::make_shared<view_ptr>();
  cluster_layout layout_;
  std::vector<reported_service> services_;
  std::deque<capnp::MallocMessageBuilder> arenas_;
  metadata::node_statuses statuses_;
};

}  // namespace understudy
