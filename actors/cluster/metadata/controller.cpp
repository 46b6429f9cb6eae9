// The class has five sections:
//
// 1. Input. Commands, move reports, the failure detector and the nodes' room only change members of
//    the actor, and may schedule a step.
// 2. One step. step() derives the next view from that input.
// 3. The metadata group, which is the Raft group that stores the view. A step waits while a read or
//    a write is pending.
// 4. Output: the new view, the replies to the commands, and the notices for `status`.
// 5. The notices that follow from the view alone.

#include "actors/cluster/metadata/controller.hpp"

#include <understudy/record.hpp>

#include "actors/client/service_client.hpp"
#include "actors/cluster/metadata/controller_rules.hpp"
#include "actors/cluster/metadata/node_rules.hpp"
#include "actors/cluster/metadata/placement/move_watchdog.hpp"
#include "actors/cluster/metadata/placement/room_rules.hpp"
#include "actors/cluster/metadata/service_rules.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "actors/entity/work/held_work.hpp"
#include "messages/text.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/findings/notices.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

namespace understudy::metadata {

namespace {

/// The interval between two steps while no command and no completed move calls for a step.
constexpr duration idle_step_interval = std::chrono::milliseconds{500};
/// The delay of a step that is called for. Reports that arrive meanwhile share one new view.
constexpr duration step_delay = std::chrono::milliseconds{20};
/// The maximum number of waiting commands, and of results that are kept for repeated commands.
constexpr std::size_t controller_commands_max = 256;
/// The interval between two requests for a node's room, and the longest wait for the first reply.
constexpr duration room_poll_interval = std::chrono::seconds{1};
/// The longest wait for the measurement of a link, which takes 10 s in the slowest profile. It
/// follows no setting, because the waiting command may undo that setting.
constexpr duration measurement_wait_max = std::chrono::seconds{15};
/// The maximum number of stuck moves that the status reports.
constexpr std::size_t noticed_moves_max = 3;

class controller final : public node_actor {
 public:
  controller(caf::actor_config& config, node_ptr context, live_rate move_rate)
      : node_actor(config, std::move(context)), move_rate_(std::move(move_rate)) {}

  const char* name() const override { return "controller"; }

  void on_exit() override {
    client_.reset();
    node().notices->replace(name(), {});
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    inspect_backlog("commands and reports of the controller",
                    [this] { return waiting_.size() + reports_.size(); });
    // Each controller has a key of its own, so that it gets no replies of its predecessor.
    register_as(actor_key_of("controller " + std::to_string(node().ports.random->next())));
    post(node().registry->find(monitor_key()), watch_nodes{handle()});
    client_ = service_client::make(
        shared_node(), handle(), key(), {.service = std::string{metadata_group_name}},
        [this](request_sequence, const outcome& result) { on_metadata_outcome(result); });

    dispatch_table table{client_->handlers()};
    table.add(
        on_frame<message::ControllerRequest>(std::bind_front(&controller::add_command, this)));
    table.add(on<message::MoveReports>(std::bind_front(&controller::record_reports, this)));

    tick();
    request_room(node().id, /*is_first=*/true);
    poll_rooms();
    return serve(std::move(table),
                 {[this](const node_status_changed& change) { on_node_status(change); }});
  }

 private:
  /// A command on its way through `waiting_`, `applied_` and `finished_`.
  struct command {
    understudy::address from;  ///< Differs for each command, and stays the same in a repeat.
    frame request = {};
    result<command_reply> outcome = command_reply{};
  };

  void tick() {
    step();
    after(idle_step_interval, [this] { tick(); });
  }

  void schedule_step() {
    step_timer_.start_unless_running(*this, step_delay, [this] { step(); });
  }

  // -- Input

  void on_node_status(const node_status_changed& change) {
    // A node that returns may have other limits, so its room is requested again.
    room_.nodes->erase(change.node);
    poll_times_.erase(change.node);
    if (change.state != node_state::alive) {
      alive_.erase(change.node);
      return;
    }
    alive_.insert(change.node);
    absent_since_.erase(change.node);
    request_room(change.node, /*is_first=*/true);
  }

  /// Asks the node `of` for its room. `is_first` is true if the controller has no report of that
  /// node. The steps then wait for the reply, because the planner would pass over the node.
  void request_room(node_id of, bool is_first) {
    if (is_first) ++awaited_rooms_;
    ask<message::RoomRequest, message::NodeRoom>(
        {of, view_agent_key()}, room_poll_interval, [](auto) {},
        [this, of, is_first, sent_at = now()](const auto& reply) {
          if (reply) (*room_.nodes)[of] = read_room((*reply).body);
          record_poll_time(of, now() - sent_at);
          if (!is_first) return;
          // A timeout also ends the wait, so that a silent node cannot stop the steps.
          --awaited_rooms_;
          if (awaited_rooms_ == 0) schedule_step();
        });
  }

  /// Records how long a request for a room has taken. After a timeout, that is a lower bound.
  void record_poll_time(node_id of, duration length) {
    auto& recent = poll_times_[of];
    recent.push_back(length);
    if (std::ssize(recent) > measurement_wait_max / room_poll_interval) recent.pop_front();
  }

  void poll_rooms() {
    after(room_poll_interval, [this] {
      if (state_) loss_warning_ = loss_warning(state_->view, absent_nodes(state_->view), room_);
      request_room(node().id, /*is_first=*/false);
      for (const auto each : alive_) request_room(each, /*is_first=*/false);
      poll_rooms();
    });
  }

  void add_command(const frame& request, const understudy::sender& from) {
    // A sender repeats its command until it has a reply. A repeat must not be applied again.
    const auto is_same = [&](const command& each) { return each.from == from.reply_address(); };
    if (const auto known = std::ranges::find_if(finished_, is_same); known != finished_.end()) {
      reply(*known);
      return;
    }
    if (std::ranges::any_of(waiting_, is_same) || std::ranges::any_of(applied_, is_same)) return;

    // A command that is dropped here arrives again with the next repeat.
    if (waiting_.size() >= controller_commands_max) return;
    auto& added = waiting_.emplace_back();
    added.from = from.reply_address();
    added.request = request;
    schedule_step();
  }

  void record_reports(message::MoveReports::Reader batch, const understudy::sender& reporter) {
    const auto from = reporter.node;
    for (const auto each : batch.getReports()) {
      auto report = read_report(each);
      report.node = from;
      // Only reports about known nodes and partitions are kept, which bounds `reports_`.
      if (!state_ || state_->view.find(from) == nullptr) return;
      if (state_->view.find_assignment(report.group, report.partition) == nullptr) continue;

      // A late report must not replace one about a newer assignment.
      auto& known = reports_[{report.group, report.partition, from}];
      if (report.assignment_version < known.assignment_version) continue;
      if (report.is_done && !known.is_done) schedule_step();
      known = std::move(report);
    }
  }

  /// Returns the nodes of `view` that the failure detector does not consider alive, with the length
  /// of each absence. Also records when an absence has begun.
  absences absent_nodes(const cluster_view& view) {
    std::erase_if(absent_since_, [&](const auto& each) { return !view.find(each.first); });
    absences absent;
    for (const auto& each : view.nodes) {
      if (each.id == node().id || alive_.contains(each.id)) continue;
      // An absence counts from the moment at which this controller first notices it.
      const auto length = now() - absent_since_.try_emplace(each.id, now()).first->second;
      absent[each.id] = static_cast<std::uint64_t>(length / std::chrono::milliseconds{1});
    }
    return absent;
  }

  /// Returns how long a slow round trip to the node `to` takes, or 0 if nothing is known.
  duration slow_round_trip(node_id to, const node_speed& speed) const {
    if (speed.jitter) return speed.round_trip + *speed.jitter;
    // The heartbeats are too rare to measure the link, so the requests for the room stand in.
    // Take the fastest, because a pause of either node delays some of them.
    const auto polled = poll_times_.find(to);
    return polled == poll_times_.end() ? speed.round_trip : std::ranges::min(polled->second);
  }

  /// Returns the value for command_context::slowest_vote.
  std::optional<vote_time> slowest_vote(const cluster_view& view) const {
    const auto is_recent = [this](time_point start) {
      return now() - std::max(start, started_at_) < measurement_wait_max;
    };
    // A node that has just started may lead before it has heard any heartbeat.
    if (alive_.empty() && view.nodes.size() > 1 && is_recent(started_at_)) return std::nullopt;

    const auto& speeds = node().observed->speeds;
    vote_time slowest{node().name, speeds.of(node().id).sync};
    for (const auto& each : view.nodes) {
      if (!alive_.contains(each.id)) continue;
      const auto speed = speeds.of(each.id);
      if (!speed.jitter && is_recent(speed.measured_since)) return std::nullopt;
      const auto length = slow_round_trip(each.id, speed) + speed.sync;
      if (length > slowest.length) slowest = {each.name, length};
    }
    return slowest;
  }

  // -- One step

  void step() {
    if (on_outcome_) return;  // The outcome of the pending request starts the next step.
    if (!state_) {
      load();
      return;
    }

    // The local view is ahead of the metadata group after `init` and after a forced recovery.
    if (const auto local = node().view(); local->version > state_->view.version) {
      commit({*local, state_->authority, state_->join_attempts});
      return;
    }
    if (awaited_rooms_ > 0) return;

    // The rules stamp what they change with the view's version, so the version advances first.
    auto next = *state_;
    ++next.view.version;
    record_upgrades(next.view, room_);
    // The hold comes no later than the first new address, which ends a node's own caution.
    if (is_copied_cluster(next.view)) hold_copied_work(next.view.hold);
    applied_ = std::exchange(waiting_, {});
    for (auto& each : applied_) apply(each, next);

    // Advance the moves in progress, and start those that the planner proposes.
    std::vector<move_report> reports;
    for (const auto& each : reports_) reports.push_back(each.second);
    const auto stuck = watchdog_.update(next.view, reports, room_, move_rate_.get(), now());
    room_.stuck_moves.clear();
    for (const auto& each : stuck) room_.stuck_moves.insert(each.replica);
    const auto absent = absent_nodes(next.view);
    publish_notices(reconcile(next.view, reports, absent, room_), stuck);
    for (const auto& each : absent) log_abandoned_hand_overs(each.first, next.view);

    // Compare without the new version: a step that changes nothing commits nothing.
    --next.view.version;
    if (next == *state_) {
      finish_step();
      return;
    }
    ++next.view.version;
    commit(std::move(next));
  }

  /// Returns true if no node that this controller hears is where `view` has it. The original
  /// cluster may then still run at these addresses.
  bool is_copied_cluster(const cluster_view& view) const {
    const auto may_be_copy = [](const auto& each) { return each.second.may_be_copy; };
    return node().observed->distrusted->is_apart_from(view) &&
           std::ranges::all_of(*room_.nodes, may_be_copy);
  }

  /// Holds the work as a restore does (actors/cluster/backup/hold.hpp).
  void hold_copied_work(work_hold& hold) const {
    if (!hold.work.empty() || !node().entity_host) return;
    hold.work = entities::describe_work_to_hold(*node().entity_host);
    if (hold.work.empty()) return;
    ++hold.version;
    hold.is_copy = true;
    if (hold.since_ms == 0) hold.since_ms = node().cluster_time_ms();
  }

  void apply(command& pending, cluster_metadata& state) {
    // A rule may reject a command after it has changed the state, so it works on a copy.
    auto changed = state;
    try {
      opened_frame opened{pending.request};
      pending.outcome =
          apply_command(changed, opened.body<message::ControllerRequest>().getCommand(),
                        {.cluster = node().cluster,
                         .absent = absent_nodes(state.view),
                         .time_ms = node().cluster_time_ms(),
                         .sender = pending.from.node,
                         .room = room_,
                         .uses_tls = node().access.uses_tls(),
                         .slowest_vote = slowest_vote(state.view)});
    } catch (const kj::Exception&) {
      pending.outcome = failure{errc::invalid_input, "the cluster command is malformed"};
    }
    pending.request = {};
    if (pending.outcome) state = std::move(changed);
  }

  /// Ends a step whose result is committed, or that has changed nothing.
  void finish_step() {
    // Forget the reports that no longer describe a current assignment.
    std::erase_if(reports_, [this](const auto& each) {
      const auto& report = each.second;
      const auto* row = state_->view.find_assignment(report.group, report.partition);
      return row == nullptr || row->version != report.assignment_version ||
             !row->involves(report.node) || state_->view.is_dropped(report.group);
    });

    // The commands have taken effect. Keep their results, in case a reply is lost.
    for (auto& each : std::exchange(applied_, {})) {
      reply(each);
      finished_.push_back(std::move(each));
      if (finished_.size() > controller_commands_max) finished_.pop_front();
    }
  }

  // -- The metadata group

  /// Sends a request to the metadata group. Only one request is pending at a time.
  template <class Request, class Fill>
  void submit(Fill fill, std::function<void(const outcome&)> on_outcome) {
    on_outcome_ = std::move(on_outcome);
    client_->submit(/*count=*/1, [&](std::size_t, message::Request::Builder request) {
      request.setType(capnp::typeId<Request>());
      fill(request.getBody().initAs<Request>());
    });
  }

  void on_metadata_outcome(const outcome& result) {
    // Taking the callback marks the request as finished, so that the next step can run.
    const auto callback = std::exchange(on_outcome_, nullptr);
    callback(result);
  }

  void load() {
    submit<message::ReadMetadata>([](auto) {}, std::bind_front(&controller::on_loaded, this));
  }

  void on_loaded(const outcome& read) {
    // After a failed read, the next step reads again.
    if (read.kind != outcome_kind::done) return;
    capnp::FlatArrayMessageReader reader{as_words(read.reply)};
    const auto stored = reader.getRoot<message::ClusterMetadata>();
    const auto bytes = stored.getView().asChars();
    // Version 0 means that the group has no view yet.
    auto view = stored.getViewVersion() == 0 ? cluster_view{.version = 0}
                                             : decode_view({bytes.begin(), bytes.size()});
    if (!view) {
      node().ports.log->write(severity::error, "view_rejected", {{"reason", view.error().text}});
      return;
    }
    state_ = {std::move(*view), stored.getAuthority()};

    // The list alternates between the id of a node and the id of its attempt.
    const auto attempts = stored.getJoinAttempts();
    for (unsigned i = 0; i + 1 < attempts.size(); i += 2)
      state_->join_attempts[{attempts[i]}] = attempts[i + 1];
    node().ports.log->write(severity::info, "controller_started",
                            {{"view_version", state_->view.version}});
    // The previous controller may have failed between its commit and its broadcast.
    if (state_->view.version > node().view()->version) broadcast({});
    schedule_step();
  }

  void commit(cluster_metadata next) {
    const auto fill = [&](message::WriteMetadata::Builder request) {
      // Compare-and-set: the write is rejected if another controller has changed the view.
      request.setExpectedVersion(state_->view.version);
      auto metadata = request.initMetadata();
      metadata.setViewVersion(next.view.version);
      metadata.setView(data_of(encode_view(next.view)));
      metadata.setAuthority(next.authority);
      auto attempts =
          metadata.initJoinAttempts(2 * static_cast<unsigned>(next.join_attempts.size()));
      for (unsigned i = 0; const auto& [joined, attempt] : next.join_attempts) {
        attempts.set(i++, joined.value);
        attempts.set(i++, attempt);
      }
    };
    submit<message::WriteMetadata>(fill, [this, next](const outcome& written) {
      if (written.kind == outcome_kind::done) {
        on_committed(next);
        return;
      }
      // The write may or may not have happened. The senders repeat their commands.
      state_.reset();
      applied_.clear();
    });
  }

  void on_committed(const cluster_metadata& next) {
    const auto previous = std::exchange(*state_, next);
    broadcast(previous.view);
    finish_step();
    schedule_step();
  }

  // -- Output

  /// Warns of each service in which `next` gives up the writes that only the node `absent` has.
  ///
  /// A multi-writer replica normally hands over its writes before it leaves the assignment. If its
  /// node is removed while it is unreachable, that never happens. The warning precedes the commit,
  /// because this controller may be deposed before it learns the outcome.
  void log_abandoned_hand_overs(node_id absent, const cluster_view& next) const {
    const auto* entry = next.find(absent);
    if (entry && entry->membership != node_membership::leaving) return;
    for (const auto& [service, group] : state_->view.placements) {
      if (!group.has_several_writers()) continue;
      for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
        const auto& before = group.partitions[i];
        const auto* row = next.find_assignment(service, i);
        const bool had_writes =
            before.has_replica(absent) || std::ranges::count(before.retiring, absent) > 0;
        const bool is_given_up = row != nullptr && !row->involves(absent);
        if (!had_writes || !is_given_up) continue;
        node().ports.log->write(severity::warning, "hand_over_abandoned",
                                {{"service", service}, {"peer", node().name_of(absent)}});
        break;
      }
    }
  }

  void publish_notices(const plan& planned, const std::vector<stuck_move>& stuck) {
    std::vector<finding> notices;
    pause_reason_ = planned.pause_reason;
    if (!planned.shortage.empty()) {
      notices.push_back(findings::no_room(planned.shortage, more_room_advice));
      if (pause_reason_.empty()) pause_reason_ = planned.shortage + "; " + more_room_advice;
    }
    for (std::size_t i = 0; i < std::min(stuck.size(), noticed_moves_max); ++i)
      notices.push_back(findings::move_stuck(stuck[i].description));
    add_missing_replicas(state_->view, notices);
    add_blocked_departure(state_->view, notices);
    add_zone_with_majority(state_->view, notices);
    for (auto& each : find_unused_services(state_->view, room_)) notices.push_back(std::move(each));
    if (const auto& hold = state_->view.hold; hold.holds_work())
      notices.push_back(findings::work_held(hold.is_frozen ? "" : hold.work));
    if (state_->view.are_moves_paused) notices.push_back(findings::moves_paused());
    // An actual shortage is reported above, and makes the warning of a future one redundant.
    if (!loss_warning_.empty() && planned.shortage.empty())
      notices.push_back(findings::no_spare_room(loss_warning_, more_room_advice));
    node().notices->replace(name(), std::move(notices));
  }

  /// Sends the view to its nodes, and to the nodes that it has removed from `previous`.
  void broadcast(const cluster_view& previous) const {
    const auto update = make_view_update(node(), encode_view(state_->view));
    for (const auto& each : previous.nodes)
      if (state_->view.find(each.id) == nullptr) (void)node().send(each.id, update);
    for (const auto& each : state_->view.nodes) (void)node().send(each.id, update);
  }

  void reply(const command& finished) {
    if (!state_) return;
    (void)send_frame<message::ClusterCommandReply>(finished.from, {}, [&](auto out) {
      if (!finished.outcome) {
        write_rejection(finished.outcome.error(), out);
        return;
      }
      out.setText((*finished.outcome).text);
      describe(out);
    });
  }

  void describe(message::ClusterCommandReply::Builder out) {
    out.setView(data_of(encode_view(state_->view)));
    out.setPauseReason(pause_reason_);
    auto reports = out.initReports(static_cast<unsigned>(reports_.size()));
    for (unsigned i = 0; const auto& each : reports_) write_report(each.second, reports[i++]);
    const auto absent = absent_nodes(state_->view);
    auto unreachable = out.initUnreachable(static_cast<unsigned>(absent.size()));
    for (unsigned i = 0; const auto& [absent_node, length_ms] : absent) {
      auto entry = unreachable[i++];
      entry.setNode(absent_node.value);
      entry.setMillis(length_ms);
    }
  }

  // -- Notices about the view

  /// Reports the services that still lack the replicas of the nodes that a recovery has removed. No
  /// node of the view is unreachable then, so `status` would otherwise call the cluster healthy.
  static void add_missing_replicas(const cluster_view& view, std::vector<finding>& notices) {
    const auto is_member = [&view](node_id node) { return view.find(node) != nullptr; };
    for (const auto& [name, group] : view.placements) {
      const auto is_short = [&, wanted = group.replication_factor](const assignment& row) {
        const auto count = std::ranges::count_if(row.replicas, is_member);
        const bool has_lost_replicas = row.recoveries > 0 || count < std::ssize(row.replicas);
        return std::cmp_less(count, wanted) && has_lost_replicas;
      };
      if (group.is_lease() || view.is_dropped(name)) continue;
      if (std::ranges::any_of(group.partitions, is_short))
        notices.push_back(findings::replicas_missing(name, group.replication_factor));
    }
  }

  /// Reports a drain or a removal that cannot end. The command has checked that other nodes can
  /// take over, but a recovery may since have removed them.
  static void add_blocked_departure(const cluster_view& view, std::vector<finding>& notices) {
    const auto node = std::ranges::find_if(
        view.nodes, [](const peer& each) { return each.membership != node_membership::active; });
    if (node == view.nodes.end()) return;
    if (const auto problem = successor_problem(view))
      notices.push_back(
          findings::departure_blocked({node->name}, problem->cause, problem->next_step));
  }

  /// Warns of a service that would lose its majority with one of the cluster's zones.
  static void add_zone_with_majority(const cluster_view& view, std::vector<finding>& notices) {
    if (count_failure_domains(view.nodes).zones < 2) return;
    for (const auto& [name, group] : view.placements) {
      if (name == metadata_group_name || view.is_dropped(name)) continue;
      for (const auto& row : group.partitions) {
        if (row.is_moving() || row.replicas.size() < 2) continue;
        std::map<std::string_view, std::size_t> counts;
        for (const auto each : row.replicas)
          if (const auto* node = view.find(each)) ++counts[node->zone];

        // The loss of a zone with half of the replicas leaves no majority. One warning is enough.
        for (const auto& [zone, count] : counts) {
          if (count <= 1 || 2 * count < row.replicas.size()) continue;
          const auto holders = zone.empty() ? "the nodes without a zone hold "
                                            : "zone " + std::string{zone} + " holds ";
          const auto* share = 2 * count > row.replicas.size() ? "a majority" : "half";
          notices.push_back(findings::zone_imbalance(holders + share, name));
          return;
        }
      }
    }
  }

  std::shared_ptr<service_client> client_;
  /// Receives the outcome of the request to the metadata group. Null if no request is pending.
  std::function<void(const outcome&)> on_outcome_;
  std::optional<cluster_metadata> state_;  ///< The committed state, or nullopt if it is unknown.
  timer step_timer_;
  std::string pause_reason_;  ///< Why moves wait, as of the last step. Empty if none does.
  cluster_room room_{.nodes = std::map<node_id, node_room>{}};
  /// The round trips of the latest requests for each node's room, oldest first.
  std::map<node_id, std::deque<duration>> poll_times_;
  std::size_t awaited_rooms_ = 0;  ///< The pending first requests; see request_room().
  std::string loss_warning_;       ///< Not empty if the loss of some node could not be repaired.
  move_watchdog watchdog_;
  live_rate move_rate_;

  std::vector<command> waiting_;  ///< The commands for the next step.
  std::vector<command> applied_;  ///< The commands whose changes are being committed.
  std::deque<command> finished_;  ///< The latest results, from which a repeat is answered.
  /// The newest report by group, partition and node.
  std::map<std::tuple<std::string, std::uint32_t, node_id>, move_report> reports_;
  const time_point started_at_ = now();
  std::set<node_id> alive_;
  std::map<node_id, time_point> absent_since_;
};

}  // namespace

caf::actor spawn_controller(caf::actor_system& system, const node_ptr& node, live_rate move_rate) {
  return system.spawn<controller>(node, std::move(move_rate));
}

frame make_view_update(const node_context& from, std::string_view view, cluster_id id) {
  constexpr std::size_t envelope_words = 16;
  const auto words_hint = view.size() / sizeof(capnp::word) + envelope_words;
  return make_frame<message::ViewUpdate>(
      {.from = {from.id, view_agent_key()}, .to = view_agent_key(), .epoch = {}},
      [&](message::ViewUpdate::Builder update) {
        update.setView(data_of(view));
        update.setClusterId((id.is_none() ? from.identity->id() : id).value);
      },
      words_hint);
}

void write_report(const move_report& report, message::MoveReport::Builder to) {
  to.setGroup(report.group);
  to.setPartition(report.partition);
  to.setAssignmentVersion(report.assignment_version);
  to.setNode(report.node.value);
  to.setIsDone(report.is_done);
  to.setDiskId(report.disk_id);
  to.setPercent(report.percent);
  to.setDetail(report.detail);
  to.setProgress(report.progress);
  to.setLastEpoch(report.last_epoch.value);
}

move_report read_report(message::MoveReport::Reader from) {
  constexpr std::size_t detail_bytes_max = 256;
  return {.group = from.getGroup(),
          .partition = from.getPartition(),
          .assignment_version = from.getAssignmentVersion(),
          .node = {from.getNode()},
          .is_done = from.getIsDone(),
          .disk_id = from.getDiskId(),
          .percent = from.getPercent(),
          .detail = std::string{from.getDetail()}.substr(0, detail_bytes_max),
          .progress = from.getProgress(),
          .last_epoch = {from.getLastEpoch()}};
}

}  // namespace understudy::metadata
