// A node without a committed view uses a *provisional* one, which it has built from its file.
//
// A new view takes this path through the agent:
//
// 1. on_view_update() decodes it, and checks that it belongs to this cluster.
// 2. accept_view() stops the node if the view has excluded it.
// 3. store() writes the view to the disk, off the event loop.
// 4. on_stored() compares the program's schemas with it, and hands it to the partition manager.
//
// A command of this node goes the other way: submit() and repeat() send it to the agents of the
// metadata group, whose on_command() passes it to the controller.
//
// load_first_view(), at the end of the file, runs before any actor has started.

#include "actors/cluster/metadata/view_agent.hpp"

#include "actors/cluster/metadata/configured_view.hpp"
#include "actors/cluster/metadata/controller.hpp"
#include "actors/cluster/metadata/metadata_group.hpp"
#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/cluster/metadata/placement/room_reporter.hpp"
#include "actors/cluster/metadata/recovery_rules.hpp"
#include "actors/cluster/partitions/partition_manager.hpp"
#include "actors/cluster/schemas/schema_rules.hpp"
#include "messages/text.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_discovered.hpp"
#include "runtime/node/cluster/service_files.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/former_member.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

#include "messages/leader_follower.capnp.h"

namespace understudy::metadata {

namespace {

/// The maximum number of commands that wait for a reply on one node.
constexpr std::size_t agent_commands_max = 256;
/// The longest wait until the other nodes have a view, and the interval between two checks.
constexpr duration view_wait_max = std::chrono::seconds{2};
constexpr duration view_poll_interval = std::chrono::milliseconds{10};

/// Lists the versions of the program that have run on this node, and that the view's schema catalog
/// may not list yet. The file has the format of a view, for the sake of its checksum.
constexpr auto pending_versions_file = "pending-versions";

status remove_pending_versions(disk& storage) {
  const auto removed = storage.remove(pending_versions_file);
  return removed ? storage.sync_directory("") : removed;
}

class view_agent final : public node_actor {
 public:
  view_agent(caf::actor_config& config, node_ptr context,
             std::shared_ptr<const cluster_config> cluster,
             std::shared_ptr<const node_status_table> peers,
             std::shared_ptr<const std::vector<program_schemas>> versions)
      : node_actor(config, std::move(context)),
        cluster_(std::move(cluster)),
        peers_(std::move(peers)),
        versions_(std::move(versions)) {}

  const char* name() const override { return "view agent"; }

  void on_exit() override {
    stop_controller();
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    using from_type = const understudy::sender&;
    register_as(view_agent_key());
    // A crash of the controller ends the agent too, and the supervisor restarts the agent.
    set_down_handler([this](const caf::down_msg& down) {
      if (controller_ && down.source == controller_.address()) quit(down.reason);
    });
    // Store the view again, because the data directory may have been deleted since the node
    // started.
    if (!node().view()->is_provisional) store(node().view());
    node().observed->leaders.subscribe(replica_key(metadata_group_name), handle());
    tick();
    dispatch_table table{{
        on<message::ViewRequest>(std::bind_front(&view_agent::on_view_request, this)),
        on<message::ViewUpdate>([this](auto update, from_type) { on_view_update(update); }),
        on<message::RoomRequest>([this](auto, from_type from) { report_room(from); }),
        on_frame<message::MoveReports>(std::bind_front(&view_agent::on_move_reports, this)),
        on_frame<message::ControllerRequest>(std::bind_front(&view_agent::on_command, this)),
    }};
    return serve(std::move(table),
                 {[this](const newer_view_seen& seen) { request_view(seen.node); },
                  [this](const partition_leader& current) { on_leader_changed(current); },
                  [this](const move_report& report) { add_report(report); },
                  [this](const await_view& wait) { poll_versions(wait, now() + view_wait_max); },
                  [this](const std::shared_ptr<pending_command>& command) { submit(command); }});
  }

 private:
  /// Whether the view's schema catalog has the program's stored types. The state is `unchecked`
  /// until the first view is stored, `missing` while the agent asks the controller to add the
  /// types, and then `covered` for good.
  enum class schema_state : std::uint8_t { unchecked, missing, covered };

  /// Returns the time between two ticks, and between two repeats of a request.
  duration interval() const { return node().timing.heartbeat_timeout / 4; }

  void tick() {
    announce_missing_groups();
    measure_unused_services();
    announce_schemas();
    set_memory_aside(node());

    // With `gives_notice`, a node that is being removed first tells its clients to go elsewhere.
    // The controller keeps it in the cluster until `notice_time` after the removal has begun. Until
    // that begins, each tick therefore moves the end of that time forward.
    const auto view = node().view();
    const auto* own = view->find(node().id);
    auto& departure = *node().departure;
    departure.is_leaving =
        departure.gives_notice && own != nullptr && own->membership == node_membership::leaving;
    if (departure.gives_notice && !departure.is_leaving)
      has_clients_until_ = now() + node_departure::notice_time;
    after(interval(), [this] { tick(); });
  }

  void send_to_metadata_group(const frame& f) const {
    const auto view = node().view();
    if (const auto* members = view->find_assignment(metadata_group_name, 0))
      for (const auto member : members->involved_nodes()) (void)node().send(member, f);
  }

  /// Tells the controller how much memory and disk space this node has left for replicas.
  void report_room(const understudy::sender& to) {
    auto room = measure_room(node(), unused_services_);
    room.may_have_clients = now() < has_clients_until_;
    const auto view = node().view();
    room.may_be_copy = view->is_provisional || node().observed->distrusted->is_apart_from(*view);
    (void)send_frame<message::NodeRoom>(to.reply_address(), {},
                                        [&](auto out) { write_room(room, out); });
  }

  // -- Views

  void request_view(node_id from) {
    // Every heartbeat of every peer may announce the newer view, and one request is enough.
    if (now() < next_request_at_) return;
    next_request_at_ = now() + interval();
    (void)send_frame<message::ViewRequest>({from, key()}, {}, [this](auto request) {
      request.setKnownVersion(std::max(received_version_, node().view()->version));
    });
  }

  void on_view_request(message::ViewRequest::Reader request, const understudy::sender& from) {
    const auto view = node().view();
    if (!view->is_provisional && view->version > request.getKnownVersion())
      (void)node().send(from.node, make_view_update(node(), encode_view(*view)));
  }

  void on_view_update(message::ViewUpdate::Reader update) {
    const auto bytes = update.getView().asChars();
    auto view = decode_view({bytes.begin(), bytes.size()});
    if (!view) {
      node().ports.log->write(severity::error, "view_rejected", {{"reason", view.error().text}});
      return;
    }

    // The links refuse the nodes of another cluster. But a link may have been opened before either
    // node had a cluster id, so the ids are compared again here.
    const cluster_id id{update.getClusterId()};
    const cluster_id own = node().identity->id();
    const bool is_of_other_cluster = !id.is_none() && !own.is_none() && id != own;
    if (view->generation() == 0 || is_of_other_cluster) return;

    // A node with an empty directory takes the cluster id from its first view.
    if (own.is_none() && !id.is_none() && node().view()->is_provisional) {
      node().identity->set_id(id);
      node().ports.log->write(severity::info, "cluster_id", {{"id", format_cluster_id(id)}});
      post(node().registry->find(links_key()), cluster_id_known{});
    }
    accept_view(std::move(*view));
  }

  /// Decides what a committed view means for this node:
  /// - An old view is ignored.
  /// - If the view has excluded this node or its data directory, the node stops for good.
  /// - Otherwise the view is stored, and takes effect in on_stored().
  void accept_view(cluster_view view) {
    const auto own = node().view();
    if (view.version <= std::max(received_version_, own->version)) return;

    // The node has since run on another data directory, so this one is out of date. The view is not
    // stored, because it could make the node delete the replicas in this directory.
    if (names_newer_directory(view, node().id, node().identity->directory_id()) &&
        !is_replaced_in(view, *own, node().id)) {
      stop_as_former_member(node(), exclusion::directory);
      return;
    }

    received_version_ = view.version;
    // A full disk must not delay the removal of a user, so the settings do not wait for the file.
    if (node().access.settings) node().access.settings->follow(view);
    if (view.find(node().id) != nullptr && !is_replaced_in(view, *own, node().id)) {
      store(std::make_shared<const cluster_view>(std::move(view)));
      return;
    }
    // A node with a provisional view has never been a member, and must join with `run --join`.
    if (!own->is_provisional) stop_as_former_member(node());
  }

  /// Stores one view at a time. Of the views that arrive meanwhile, only the newest is stored.
  void store(view_ptr view) {
    if (is_storing_) {
      next_to_store_ = std::move(view);
      return;
    }
    is_storing_ = true;
    const auto item = [view, disk = node().ports.disk, identity = node().identity,
                       distrusted = node().observed->distrusted,
                       is_first = node().view()->is_provisional] {
      if (auto followed = distrusted->follow(*disk, *view); !followed) return followed;
      return is_first ? store_first_view(*disk, *identity, *view) : store_view(*disk, *view);
    };
    run_on_lane(lane::sync, item, [this, view](const status& stored) { on_stored(*view, stored); });
  }

  void on_stored(const cluster_view& view, const status& stored) {
    is_storing_ = false;
    if (stored) {
      // Some settings take effect only at a start, which then reads the stored view.
      const auto& settings = node().access.settings;
      const auto deleted = services_deleted_since(*node().view(), view);
      // The node may have started with a service just when that was deleted. Its replicas use the
      // files, which the next start removes.
      const bool runs_deleted_service = std::ranges::any_of(
          deleted, [this](const auto& name) { return cluster_->find_service(name) != nullptr; });
      if (settings && settings->start_again &&
          (settings->current()->needs_new_start || runs_deleted_service)) {
        settings->start_again();
        return;
      }
      if (!accept_schemas(view)) return;
      if (!runs_deleted_service)
        for (const auto& name : deleted) remove_files_of(name);

      // The view is durable, so the replicas may act on it.
      change_view(node(), view);
      node().notices->replace(name(), {});
    } else if (view.version > node().view()->version) {
      on_store_failed(view, stored.error());
    }
    if (next_to_store_) store(std::exchange(next_to_store_, nullptr));
  }

  void on_store_failed(const cluster_view& view, const failure& error) {
    // Try again later. Waiting for a peer to send the view again would not do, because no peer may
    // have it, for example if this node is the only one.
    after(std::chrono::seconds{1}, [this, failed = std::make_shared<const cluster_view>(view)] {
      if (failed->version == received_version_) store(failed);
    });
    node().ports.log->write(severity::warning, "view_not_stored", {{"reason", error.text}});
    node().notices->replace(name(), {findings::view_not_stored({node().name}, error.text)});
    if (!controller_) return;
    // A controller with an old view does not hear the nodes that have joined since. Pass the
    // leadership, and with it the controller, to a random member.
    const auto members = node().view()->replicas_of(metadata_group_name, 0);
    const auto next = members[node().ports.random->next() % members.size()];
    ask<message::TransferRequest, message::TransferReply>(
        {node().id, replica_key(metadata_group_name)}, interval(),
        [next](auto request) { request.setNode(next.value); }, [](const auto&) {});
  }

  /// Completes `wait` once all nodes have the awaited version of the view, or at `deadline`.
  void poll_versions(const await_view& wait, time_point deadline) {
    const auto behind = node().views->nodes_behind(wait.version, node().id);
    if (behind.empty() || now() >= deadline) {
      wait.on_done(behind);
      return;
    }
    after(view_poll_interval, [this, wait, deadline] { poll_versions(wait, deadline); });
  }

  // -- Reports

  void add_report(const move_report& report) {
    // The reports of one round of the event loop travel in one message.
    if (reports_.empty()) defer([this] { send_reports(); });
    reports_.push_back(report);
  }

  void send_reports() {
    send_to_metadata_group(make_frame<message::MoveReports>(
        {.from = {node().id, key()}, .to = key(), .epoch = {}},
        [this](message::MoveReports::Builder batch) {
          auto list = batch.initReports(static_cast<unsigned>(reports_.size()));
          for (unsigned i = 0; i < list.size(); ++i) write_report(reports_[i], list[i]);
        }));
    reports_.clear();
  }

  /// Passes move reports to the controller, if this node runs one.
  ///
  /// During a forced recovery of the metadata group, that group is *frozen* and has no controller.
  /// Its replicas report their logs, and the agent on its first replica acts as the controller for
  /// this one step: it chooses the best log, and writes the next view.
  void on_move_reports(const frame& f, const understudy::sender& from) {
    post(controller_, f);
    const auto view = node().view();
    const auto* row = view->find_assignment(metadata_group_name, 0);
    const bool is_frozen = row != nullptr && row->step == move_phase::frozen;
    if (!is_frozen || row->replicas.front() != node().id) return;

    opened_frame opened{f};
    for (const auto each : opened.body<message::MoveReports>().getReports()) {
      auto report = read_report(each);
      report.node = from.node;
      const bool is_about_frozen_group =
          report.group == metadata_group_name && report.assignment_version == row->version;
      if (!is_about_frozen_group || !row->has_replica(from.node)) continue;

      // Keep one report for each replica.
      std::erase_if(frozen_logs_, [&](const move_report& old) {
        return old.node == from.node || old.assignment_version != row->version;
      });
      frozen_logs_.push_back(std::move(report));

      // Once all replicas have reported their logs, write the view that thaws the group.
      if (auto thawed =
              advance_move(move_protocol::consensus, *row, frozen_logs_, view->version + 1)) {
        auto next = *view;
        ++next.version;
        next.placements.find(metadata_group_name)->second.partitions.front() = std::move(*thawed);
        accept_view(std::move(next));
        return;
      }
    }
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

  // -- Services that the node does not run

  /// Measures each such service once, because its files do not change while this process runs.
  void measure_unused_services() {
    const auto view = node().view();
    std::erase_if(unused_services_,
                  [&](const auto& each) { return !view->placements.contains(each.first); });
    if (view->is_provisional || is_measuring_) return;
    for (const auto& name : missing_groups_of(*view, *cluster_)) {
      if (view->placements.at(name).is_lease() || unused_services_.contains(name)) continue;
      is_measuring_ = true;
      run_on_lane(
          lane::bulk,
          [disk = node().ports.disk, name] { return measure_service_files(*disk, name); },
          [this, name](std::uint64_t bytes) {
            is_measuring_ = false;
            unused_services_[name] = bytes;
          });
      return;
    }
  }

  void remove_files_of(const std::string& service) {
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, service] { return remove_service_files(*disk, service); },
        [this, service](const status& removed) {
          const auto subject = "the files of the deleted service " + service;
          const auto text =
              removed ? " has removed " + subject
                      : " removes " + subject + " only at its next start: " + removed.error().text;
          node().ports.log->write(severity::event, node().name + text);
        });
  }

  // -- Schemas

  /// Compares the program with the stored `view`. Returns false if the node stops for that reason.
  /// Once a view has covered the program, the node keeps running: a change that an operator accepts
  /// on one node must not stop all other nodes at once.
  bool accept_schemas(const cluster_view& view) {
    if (schema_state_ == schema_state::covered) return true;
    const auto next = add_versions(view.schemas.get(), *versions_, node().accepted_schema_change);
    if (!next) {
      // The next start finds the stored view, and ends with the exit code of a wrong configuration.
      if (node().access.settings && node().access.settings->start_again)
        node().access.settings->start_again();
      else
        quit(permanent_failure(next.error().text));
      return false;
    }
    schema_state_ = *next == view.schemas.get() ? schema_state::covered : schema_state::missing;

    // Once the view covers the pending versions, their file is no longer needed.
    if (schema_state_ == schema_state::covered && versions_->size() > 1)
      run_on_lane(
          lane::bulk, [disk = node().ports.disk] { return remove_pending_versions(*disk); },
          [](const status&) {});
    announce_schemas();
    return true;
  }

  void announce_schemas() {
    if (schema_state_ != schema_state::missing || !schema_announcement_.expired()) return;
    const auto command = std::make_shared<pending_command>([](auto) {});
    auto body = command->message().getRoot<message::ClusterCommand>().initAddSchemas();
    body.setCatalog(data_of(encode_catalog(*versions_)));
    body.setAcceptedChange(node().accepted_schema_change);
    schema_announcement_ = command;
    submit(command);
  }

  // -- Commands

  /// Passes a command to the controller, if this node runs one.
  void on_command(const frame& f, const understudy::sender& from) {
    opened_frame opened{f};
    const auto command = opened.body<message::ControllerRequest>().getCommand();
    const auto order = command.isRecover() ? read_order(command.getRecover()) : recovery_order{};
    if (!order.includes_metadata_group()) {
      post(controller_, f);
      return;
    }

    // A recovery of the metadata group finds no controller, so one agent carries it out.
    if (recovery_driver(*node().view(), order) != node().id) return;
    const auto begun = begin_generation(order);
    // The sender repeats its request until the new view is stored.
    if (begun && node().view()->version == order.view_version) return;
    (void)send_frame<message::ClusterCommandReply>(from.reply_address(), {}, [&](auto out) {
      out.setRejection(begun ? "" : begun.error().text);
      out.setView(data_of(encode_view(*node().view())));
    });
  }

  /// Starts to store the view that carries out `order`, or rejects the order.
  status begin_generation(const recovery_order& order) {
    auto next = *node().view();
    const auto generation = cluster_view{.version = order.view_version}.generation() + 1;

    // A repeated request finds the recovery complete.
    if (next.generation() == generation && recovered_version_ == order.view_version)
      return understudy::done{};

    // The order is about one version of the view. The only newer view that may be on its way to the
    // disk is the result of this recovery.
    const bool is_storing_other_view =
        received_version_ > next.version && received_version_ != first_view_version(generation);
    if (next.version != order.view_version || is_storing_other_view)
      return failure{errc::conflict,
                     "the cluster view has changed since the plan; repeat the command"};

    // Apply the order as the controller would, with this node's own failure detector.
    absences absent;
    for (const auto& each : peers_->snapshot())
      if (each.state != node_state::alive) absent[each.node] = 0;
    next.version = first_view_version(generation);
    command_context context{node().cluster, absent, node().cluster_time_ms(), node().id};
    context.uses_tls = node().access.uses_tls();
    if (const auto applied = apply_recovery(next, order, context); !applied) return applied.error();
    recovered_version_ = order.view_version;
    accept_view(std::move(next));
    return understudy::done{};
  }

  /// Asks this node's own agent, which may run the controller, and repeats the request to all
  /// members of the metadata group until the controller replies.
  void submit(const std::shared_ptr<pending_command>& command) {
    if (pending_asks() >= agent_commands_max) {
      command->finish(failure{errc::overloaded, "too many cluster commands are waiting"});
      return;
    }
    const auto body = command->message().getRoot<message::ClusterCommand>().asReader();
    const auto request = ask<message::ControllerRequest, message::ClusterCommandReply>(
        {node().id, key()}, node().timing.command_timeout(),
        [&](auto out) { out.setCommand(body); },
        [this, command](const auto& reply) {
          if (!reply) {
            // Heartbeats miss this fault if, for example, the network drops only large packets.
            node().observed->failures.record_failure(std::string{metadata_group_name},
                                                     "the cluster command has timed out",
                                                     /*lacks_room=*/false, now());
            command->finish(failure{errc::unreachable, describe_missing_controller()});
            return;
          }
          if ((*reply).body.getRejection().size() > 0) {
            command->finish(read_rejection((*reply).body));
            return;
          }
          command->finish((*reply).body);
        });

    const auto order = body.isRecover() ? read_order(body.getRecover()) : recovery_order{};
    const auto driver =
        order.includes_metadata_group() ? recovery_driver(*node().view(), order) : node_id{};
    std::optional<std::uint64_t> withdrawals;
    if (node().view()->is_provisional) withdrawals = node().access.users->withdrawal_count();
    repeat(request, command, driver, withdrawals);
  }

  /// Sends `request` to `driver` or, if that is none, to the metadata group.
  ///
  /// `withdrawals` is set if the node had no committed view when it accepted the command. The
  /// user's right to send the command then came from the node's own file. The cluster's users
  /// replace that file with the first view, so the command fails if any right has been withdrawn
  /// since.
  void repeat(const frame& request, const std::weak_ptr<pending_command>& command, node_id driver,
              std::optional<std::uint64_t> withdrawals) {
    if (command.expired()) return;
    if (withdrawals && *withdrawals != node().access.users->withdrawal_count()) {
      command.lock()->finish(failure{errc::unreachable, rights_withdrawn_text});
      return;
    }
    if (driver.is_none())
      send_to_metadata_group(request);
    else
      (void)node().send(driver, request);
    after(interval(), [this, request, command, driver, withdrawals] {
      repeat(request, command, driver, withdrawals);
    });
  }

  std::string describe_missing_controller() const {
    if (node().view()->is_provisional) return node().name + " waits for a cluster; see `status`";
    std::string names;
    for (const auto member : node().view()->replicas_of(metadata_group_name, 0))
      names += (names.empty() ? "" : ", ") + node().name_of(member);
    return "the metadata group (" + names +
           ") has not replied in time, so the outcome is unknown; see `status`";
  }

  // -- The controller

  void on_leader_changed(const partition_leader& current) {
    // A controller lives for one epoch. If this node leads again, another may have led in between.
    if (current.leader != node().id || current.epoch != controller_epoch_) stop_controller();
    if (current.leader != node().id || controller_) return;
    controller_epoch_ = current.epoch;
    controller_ = spawn_controller(system(), shared_node(),
                                   move_rate_of(node().access.settings.get(), *cluster_));
    monitor(controller_);
  }

  void stop_controller() {
    if (controller_) kill_now(std::exchange(controller_, nullptr));
  }

  std::shared_ptr<const cluster_config> cluster_;
  std::shared_ptr<const node_status_table> peers_;
  /// The program's stored types: the pending versions, and lastly the one that runs.
  std::shared_ptr<const std::vector<program_schemas>> versions_;
  schema_state schema_state_ = schema_state::unchecked;
  std::weak_ptr<pending_command> schema_announcement_;  ///< Expires when the command has ended.
  std::uint64_t recovered_version_ = 0;   ///< The view from which this node has begun a generation.
  std::vector<move_report> frozen_logs_;  ///< The reports of the frozen metadata group.
  std::uint64_t received_version_ = 0;    ///< The newest view that has arrived, stored or not.
  time_point next_request_at_{};          ///< No ViewRequest is sent before this time.
  time_point has_clients_until_{};        ///< See tick().
  bool is_storing_ = false;
  view_ptr next_to_store_;  ///< The newest view that has arrived while `is_storing_` was set.
  std::vector<move_report> reports_;             ///< The reports that are not sent yet.
  std::weak_ptr<pending_command> announcement_;  ///< Expires when the command has ended.
  unused_service_sizes unused_services_;
  bool is_measuring_ = false;
  caf::actor controller_;  ///< Null unless this node leads the metadata group.
  understudy::epoch controller_epoch_;
};

/// Returns no versions if the file is missing or damaged.
std::vector<program_schemas> load_pending_versions(disk& storage) {
  const auto stored = load_view(storage, pending_versions_file);
  if (!stored) return {};
  auto versions = decode_catalog((*stored).schemas.get());
  if (!versions) return {};
  return std::move(*versions);
}

/// Only warns of a failure, because a node with a full disk must still start.
void store_pending_versions(const node_context& node,
                            const std::vector<program_schemas>& versions) {
  const auto stored = store_view(
      *node.ports.disk, {.schemas = shared_bytes{encode_catalog(versions)}}, pending_versions_file);
  if (!stored)
    node.ports.log->write(severity::warning, "version_not_stored",
                          {{"reason", stored.error().text}});
}

}  // namespace

result<std::vector<program_schemas>> load_first_view(const node_context& node,
                                                     const cluster_config& config,
                                                     const program_schemas& own) {
  // List the versions that have run on this node and may not be in the view yet. If they do not fit
  // into a catalog, the oldest are dropped.
  const auto& accepted = node.accepted_schema_change;
  auto versions = load_pending_versions(*node.ports.disk);
  const bool is_pending =
      std::ranges::count(versions, own.fingerprint, &program_schemas::fingerprint) > 0;
  versions.push_back(own);
  while (versions.size() > 1 && encode_catalog(versions).size() > catalog_bytes_max)
    versions.erase(versions.begin());

  // A node without a stored view starts its catalog with these versions.
  const auto seed = add_versions({}, versions, accepted);
  if (auto published = publish_first_view(node, config, shared_bytes{seed ? *seed : std::string{}});
      !published)
    return published.error();

  // The program may start only if the catalog would accept them.
  const auto view = node.view();
  const auto next =
      view->is_provisional ? seed : add_versions(view->schemas.get(), versions, accepted);
  if (!next) return next.error();

  // The program serves before the view lists it, so a new version is first recorded on the disk.
  const auto is_listed = check_schemas(view->schemas.get(), own);
  if (!is_pending && (view->is_provisional || !is_listed || !*is_listed)) {
    store_pending_versions(node, versions);
    versions.push_back(own);
  }
  return versions;
}

caf::actor spawn_view_agent(caf::actor_system& system, const node_ptr& node,
                            const std::shared_ptr<const cluster_config>& cluster,
                            std::shared_ptr<const node_status_table> peers,
                            std::shared_ptr<const std::vector<program_schemas>> versions) {
  return system.spawn<view_agent>(node, cluster, std::move(peers), std::move(versions));
}

}  // namespace understudy::metadata
