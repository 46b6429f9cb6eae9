#include "actors/cluster/view_agent.hpp"

#include "actors/cluster/configured_view.hpp"
#include "actors/cluster/controller.hpp"
#include "actors/partitions/partition_manager.hpp"
#include "runtime/cluster/node_settings.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/mutants.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/former_member.hpp"
#include "runtime/service/partition.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy::metadata {

namespace {

/// The maximum number of commands that wait for a reply on one node.
constexpr std::size_t agent_commands_max = 256;
constexpr duration view_wait_max = std::chrono::seconds{2};

class view_agent final : public node_actor {
 public:
  view_agent(caf::actor_config& config, node_ptr context,
             std::shared_ptr<const cluster_config> cluster)
      : node_actor(config, std::move(context)), cluster_(std::move(cluster)) {}

  const char* name() const override { return "view agent"; }

  void on_exit() override {
    stop_controller();
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    using from_type = const understudy::sender&;
    register_as(view_agent_key());
    set_down_handler([this](const caf::down_msg& down) {
      if (controller_ && down.source == controller_.address()) quit(down.reason);
    });
    // Store the view again, because the data directory may have been deleted since the node
    // started.
    if (!node().view()->is_provisional) store(node().view());
    node().leaders->subscribe(replica_key(metadata_group_name), handle());
    tick();
    const auto to_controller = [this](const frame& f, from_type) { post(controller_, f); };
    dispatch_table table{{
        on<message::ViewRequest>(std::bind_front(&view_agent::on_view_request, this)),
        on<message::ViewUpdate>([this](auto update, from_type) { on_view_update(update); }),
        on_frame<message::MoveReports>(to_controller),
        on_frame<message::ControllerRequest>(to_controller),
    }};
    return serve(std::move(table),
                 {[this](const newer_view_seen& seen) { request_view(seen.node); },
                  [this](const partition_leader& current) { on_leader_changed(current); },
                  [this](const move_report& report) { add_report(report); },
                  [this](const await_view& wait) { poll_versions(wait, now() + view_wait_max); },
                  [this](const std::shared_ptr<pending_command>& command) { submit(command); }});
  }

 private:
  duration interval() const { return node().timing.heartbeat_timeout / 4; }

  void tick() {
    announce_missing_groups();
    after(interval(), [this] { tick(); });
  }

  void send_to_metadata_group(const frame& f) const {
    const auto view = node().view();
    if (const auto* members = view->find_assignment(metadata_group_name, 0))
      for (const auto member : members->involved_nodes()) (void)node().send(member, f);
  }

  // -- Views

  void request_view(node_id from) {
    if (now() < next_request_at_) return;
    next_request_at_ = now() + interval();
    (void)send_frame<message::ViewRequest>({from, key()}, {}, [this](auto request) {
      request.setKnownVersion(std::max(received_version_, node().view()->version));
    });
  }

  void on_view_request(message::ViewRequest::Reader request, const understudy::sender& from) {
    const auto view = node().view();
    if (!view->is_provisional && view->version > request.getKnownVersion())
      (void)node().send(from.node, make_view_update(node().id, encode_view(*view)));
  }

  void on_view_update(message::ViewUpdate::Reader update) {
    const auto bytes = update.getView().asChars();
    auto view = decode_view({bytes.begin(), bytes.size()});
    if (!view)
      return node().ports.log->write(severity::error, "view_rejected",
                                     {{"reason", view.error().text}});
    if (view->generation() == 0) return;
    if (view->version <= std::max(received_version_, node().view()->version)) return;
    received_version_ = view->version;
    // A full disk must not delay the removal of a user, so the settings do not wait for the file.
    if (node().settings) node().settings->follow(*view);
    if (view->find(node().id) != nullptr)
      return store(std::make_shared<const cluster_view>(std::move(*view)));
    // A node with a provisional view has never been a member, and must join with `run --join`.
    if (!node().view()->is_provisional) stop_as_removed_node(node());
  }

  /// Stores one view at a time. Of the views that arrive meanwhile, only the newest is stored.
  void store(view_ptr view) {
    if (is_storing_) {
      next_to_store_ = std::move(view);
      return;
    }
    if (mutant(bug::view_used_before_stored)) change_view(node(), *view);
    is_storing_ = true;
    run_job(
        lane::sync, [view, disk = node().ports.disk] { return store_view(*disk, *view); },
        [this, view](const status& stored) { on_stored(*view, stored); });
  }

  void on_stored(const cluster_view& view, const status& stored) {
    is_storing_ = false;
    if (const auto& settings = node().settings;
        stored && settings && settings->current()->needs_new_start) {
      if (settings->start_again) return settings->start_again();
    }
    if (stored) change_view(node(), view);
    if (!stored) {
      received_version_ = 0;  // The next heartbeat of a peer repeats the attempt.
      next_request_at_ = now() + std::chrono::seconds{1};
      node().ports.log->write(severity::warning, "view_not_stored",
                              {{"reason", stored.error().text}});
    }
    if (next_to_store_) store(std::exchange(next_to_store_, nullptr));
  }

  void poll_versions(const await_view& wait, time_point deadline) {
    const auto behind = node().views->nodes_behind(wait.version, node().id);
    if (behind.empty() || now() >= deadline) return wait.on_done(behind);
    after(std::chrono::milliseconds{10}, [this, wait, deadline] { poll_versions(wait, deadline); });
  }

  // -- Reports

  void add_report(const move_report& report) {
    if (reports_.empty()) defer([this] { send_reports(); });
    reports_.push_back(report);
  }

  void send_reports() {
    send_to_metadata_group(make_frame<message::MoveReports>(
        {0, {node().id, key()}, key(), {}}, [this](message::MoveReports::Builder batch) {
          auto list = batch.initReports(static_cast<unsigned>(reports_.size()));
          for (unsigned i = 0; i < list.size(); ++i) write_report(reports_[i], list[i]);
        }));
    reports_.clear();
  }

  /// Corrects the node's entry in the view if an upgrade or a rollback has changed the groups that
  /// this node runs, or if another node has added a group.
  void announce_missing_groups() {
    const auto view = node().view();
    const auto* own = view->find(node().id);
    if (view->is_provisional || own == nullptr || !announcement_.expired()) return;
    const auto missing = missing_groups_of(*view, *cluster_);
    if (missing == own->missing_groups) return;
    const auto command = std::make_shared<pending_command>([](auto) {});
    write_names(missing,
                command->message().getRoot<message::ClusterCommand>().initUpdateMissingGroups(
                    static_cast<unsigned>(missing.size())));
    announcement_ = command;
    submit(command);
  }

  // -- Commands

  /// Asks this node's own agent, which may run the controller, and repeats the request to all
  /// members of the metadata group until the controller replies.
  void submit(const std::shared_ptr<pending_command>& command) {
    if (pending_asks() >= agent_commands_max)
      return command->finish(failure{errc::overloaded, "too many cluster commands are waiting"});
    const auto body = command->message().getRoot<message::ClusterCommand>().asReader();
    const auto request = ask<message::ControllerRequest, message::ClusterCommandReply>(
        {node().id, key()}, node().timing.request_timeout, [&](auto out) { out.setCommand(body); },
        [this, command](const auto& reply) {
          if (!reply)
            return command->finish(failure{errc::unreachable, describe_missing_controller()});
          if (const auto rejection = (*reply).body.getRejection(); rejection.size() > 0)
            return command->finish(failure{errc::invalid_config, rejection.cStr()});
          command->finish((*reply).body);
        });
    repeat(request, command);
  }

  void repeat(const frame& request, const std::weak_ptr<pending_command>& command) {
    if (command.expired()) return;
    send_to_metadata_group(request);
    after(interval(), [this, request, command] { repeat(request, command); });
  }

  std::string describe_missing_controller() const {
    std::string names;
    for (const auto member : node().view()->replicas_of(metadata_group_name, 0))
      names += (names.empty() ? "" : ", ") + node().name_of(member);
    return "the metadata group (" + names +
           ") has no leader, so nodes cannot join or leave: start a majority of these nodes, or "
           "see docs/operate/recovery.md if they are lost";
  }

  // -- The controller

  void on_leader_changed(const partition_leader& current) {
    if (current.leader != node().id || current.epoch != controller_epoch_) stop_controller();
    if (current.leader != node().id || controller_) return;
    controller_epoch_ = current.epoch;
    controller_ = spawn_controller(system(), shared_node());
    monitor(controller_);
  }

  void stop_controller() {
    if (controller_) kill_now(std::exchange(controller_, nullptr));
  }

  std::shared_ptr<const cluster_config> cluster_;
  std::uint64_t received_version_ = 0;  ///< The newest view that has arrived, stored or not.
  time_point next_request_at_{};
  bool is_storing_ = false;
  view_ptr next_to_store_;
  std::vector<move_report> reports_;             ///< The reports that are not sent yet.
  std::weak_ptr<pending_command> announcement_;  ///< Expires when the command has ended.
  caf::actor controller_;
  understudy::epoch controller_epoch_;
};

}  // namespace

caf::actor spawn_view_agent(caf::actor_system& system, const node_ptr& node,
                            const std::shared_ptr<const cluster_config>& cluster) {
  return system.spawn<view_agent>(node, cluster);
}

}  // namespace understudy::metadata
