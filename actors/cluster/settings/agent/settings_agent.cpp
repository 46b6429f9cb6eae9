// The agent does two things side by side:
//
// 1. watch_start() asks the admin actor for snapshots until the start has succeeded, and keeps the
//    record of the start up to date.
// 2. check() runs after each new view and once per second, and takes the step that
//    next_file_action() returns. It keeps no plan.
//
// It also reports and records an edit of the node's files that withdraws rights. After an upgrade
// from release 0.1.0, it replaces the stored values of variables.
//
// A change of the settings is written to the audit log. An `action` is the text of such a line.

#include "actors/cluster/settings/agent/settings_agent.hpp"

#include "actors/admin/status/admin_actor.hpp"
#include "actors/admin/status/readiness.hpp"
#include "actors/cluster/settings/agent/start_progress.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "actors/cluster/settings/shared_changes.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/telemetry/audit.hpp"

#include <caf/actor_system.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <utility>

namespace understudy {

namespace {

// These times follow no timing profile, because the profile may be the setting that is wrong.
constexpr duration file_check_interval = std::chrono::seconds{1};
constexpr duration start_poll_interval = std::chrono::milliseconds{50};
/// How long the start of the actors may take before that counts as a problem.
constexpr duration usual_start_time = std::chrono::seconds{5};
/// How long a report of another node counts, so that two reports may be lost.
constexpr duration news_lifetime = 3 * file_check_interval;

actor_key settings_agent_key() {
  return actor_key_of("settings agent");
}

/// Returns the position of `node` in a rollout, which begins with the highest, as Kubernetes does.
/// The processes of one machine share a position, because a probe may see any of them.
std::pair<std::size_t, std::string> rollout_position(const peer& node) {
  const auto& machine = node.host.empty() ? node.name : node.host;
  return {machine.size(), machine};
}

/// Joins the first few of `items`. A truncated users file may withdraw the rights of many users.
std::string join_first(std::vector<std::string> items, const char* separator) {
  constexpr std::size_t items_max = 6;
  const bool is_cut = items.size() > items_max;
  if (is_cut) items.resize(items_max);
  return fmt::format("{}{}", fmt::join(items, separator), is_cut ? ", and so on" : "");
}

finding describe_edit(const std::string& node, const edited_access& access) {
  std::vector<std::string> rights;
  for (const auto& each : access.stricter_keys) rights.push_back("the key " + each);
  for (const auto& each : access.stricter_users) rights.push_back("the user " + each);
  return findings::edit_not_applied({node}, join_first(rights, ", "),
                                    join_first(access.steps, ", then "));
}

class settings_agent final : public node_actor {
 public:
  settings_agent(caf::actor_config& config, node_ptr context, std::vector<std::string> actors)
      : node_actor(config, std::move(context)), actors_(std::move(actors)) {}

  const char* name() const override { return "settings agent"; }

  void on_exit() override {
    audit(audit_record::outcome::unknown);
    node().observed->is_restarting = true;  // A stop ends this actor before the program's.
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(settings_agent_key());
    node().observed->is_restarting = true;
    post(node().registry->find(partition_manager_key()), watch_view{handle()});
    report_plan();
    watch_start();
    after(usual_start_time, [this] { settings().is_recording_start = false; });
    tick();
    dispatch_table table{
        {on<message::SettingsProblem>([this](auto, const understudy::sender& from) {
          if (node().view()->find(from.node) != nullptr) problems_heard_at_[from.node] = now();
        })}};
    return serve(std::move(table), {[this](const view_changed&) { check(); }});
  }

 private:
  node_settings& settings() const { return *node().access.settings; }
  const start_plan& plan() const { return settings().plan(); }

  /// Logs `text`, which continues a sentence that begins with the node's name.
  void report(const std::string& text) const {
    node().ports.log->write(severity::event, node().name + " " + text);
  }

  void start_again(const std::string& purpose) {
    is_restarting_ = true;
    report("starts again " + purpose);
    settings().start_again();
  }

  void report_plan() const {
    if (plan().knows_cluster && plan().source == settings_source::file)
      report("has started with the settings of " + plan().file.path);
    if (plan().source == settings_source::last_good)
      report("has started with the settings of its last good start");
    if (const auto& ports = plan().withheld_ports; !ports.empty())
      report("has not opened the new address of " + join_names(ports) +
             ", because it runs the cluster's settings, which may be more open than its file; "
             "correct or apply the file, and restart the node");
  }

  // -- The start

  /// Takes snapshots until the start has succeeded, the replicas have caught up and the node's file
  /// is committed. An actor may begin to fail while the commit waits for a majority.
  void watch_start() {
    const bool has_caught_up = !node().observed->is_restarting;
    if (has_started() && has_caught_up && settings().step != file_action::commit) return;
    // A start that takes long is no longer urgent, and a snapshot asks each replica.
    const bool is_urgent = now() - started_at_ < usual_start_time;
    after(is_urgent ? start_poll_interval : file_check_interval, [this] { watch_start(); });

    const auto admin = node().registry->find(admin_key());
    if (!admin) return;
    post(admin, node_snapshot_query{[this, self = handle()](const auto& snapshot) {
           post(self, task{[this, snapshot] { on_snapshot(*snapshot); }});
         }});
  }

  bool has_started() const { return progress_.state == start_progress::phase::started; }

  bool are_actors_overdue() const {
    return progress_.state == start_progress::phase::starting_actors &&
           now() - actors_due_since_ >= usual_start_time;
  }

  bool is_start_stuck() const {
    return progress_.state == start_progress::phase::failing || are_actors_overdue();
  }

  /// Returns true if an actor fails on a node that has run before, but never well with this build
  /// and these settings. That stops a rollout, as a bad file does.
  bool is_release_failing() const {
    return progress_.state == start_progress::phase::failing && plan().has_stored_view &&
           !current_record().is_proven;
  }

  void on_snapshot(const node_snapshot& snapshot) {
    using phase = start_progress::phase;
    // An actor may call a service at its start, which needs open replicas and a majority.
    if (progress_.state == phase::opening || !hears_majority(snapshot)) actors_due_since_ = now();
    progress_ = assess_start(node(), snapshot, settings().started().services, actors_);
    // An actor that waits for a new service would wait for the rollout, which waits for this node.
    if (progress_.has_new_service && are_actors_overdue()) progress_.state = phase::started;
    if (has_started()) has_ever_started_ = true;
    if (progress_.state == phase::failing && !has_ever_started_) has_actor_failed_ = true;
    const bool has_come_to_end = has_started() || is_start_stuck();
    if (has_come_to_end && !delays_any_quorum(snapshot, node().timing))
      node().observed->is_restarting = false;
    store_record();
    check();
  }

  /// Returns the record that describes the start so far.
  start_record current_record() const {
    auto record = plan().record;
    if (has_ever_started_) {
      record.is_proven = true;
      record.fallbacks = plan().failed_start ? record.fallbacks + 1 : 0;
    } else if (is_start_stuck() && !record.is_proven) {
      record.error = progress_.obstacle;
      record.is_abandoned = should_fall_back();
    }
    return record;
  }

  void store_record() {
    const auto record = current_record();
    if (is_storing_ || record == stored_record_) return;
    is_storing_ = true;
    if (!record.error.empty()) report("has not started well: " + record.error);
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, record] { return store_start_record(*disk, record); },
        [this, record](const status& stored) { on_record_stored(record, stored); });
  }

  void on_record_stored(const start_record& record, const status& stored) {
    if (stored) stored_record_ = record;
    if (stored && !record.error.empty() && should_fall_back())
      return start_again("with its other source of settings");

    // A full disk must not keep the node unready, so a failure only delays the next attempt.
    settings().is_recording_start = false;
    after(stored ? duration{} : usual_start_time, [this] {
      is_storing_ = false;
      store_record();
    });
  }

  /// Returns true if the node should take its other source now. An actor that is merely slow is no
  /// reason, and neither is one that fails with settings that have worked before.
  bool should_fall_back() const {
    const bool has_failed = progress_.state == start_progress::phase::failing;
    return has_failed && plan().has_new_settings && plan().has_other_source && !plan().failed_start;
  }

  void store_settings_as_good() {
    if (std::exchange(has_stored_settings_, true)) return;
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, good = origin_of(settings().started()).settings] {
          return store_access_texts(*disk, node_file::last_good, {good});
        },
        [](const status&) {});
  }

  // -- The file

  void tick() {
    check();
    check_stored_values();
    if (has_problem_) tell_peers_of_problem();
    after(file_check_interval, [this] { tick(); });
  }

  void check() {
    const auto view = node().view();
    if (view->is_provisional || view->find(node().id) == nullptr || is_restarting_) return;
    if (assessed_version_ != view->version) assess_file(*view);

    // A restart helps only if it would bring other settings. That is not so while the newest view
    // is not on the disk yet, or while a repair overrides the view's settings.
    const auto current = settings().current();
    const bool is_view_current = current->values == stored_settings_;
    if (current->access) report_edit(*current->access);
    // The cluster may yet refuse a repair, and a node that must start again has only guessed.
    const bool is_final =
        is_view_current && current->users == view->users && !current->needs_new_start;
    if (current->access && is_final) store_files(*current->access);

    const running_facts running{.source = plan().source,
                                .needs_restart = is_view_current && !current->restart_keys.empty(),
                                .has_started = has_started(),
                                .has_values_of_file = has_values_of_file_};
    const auto step = next_file_action(facts_, running);
    if (step == file_action::restart && !is_view_current) return;
    take_step(step, *view);
    // A file that the cluster refuses is nothing to fall back to.
    if (has_started() && !settings().runs_unstored_file()) store_settings_as_good();
  }

  bool has_started_with_values_of_file() const {
    const auto& started = origin_of(settings().started()).settings;
    const auto file = with_removed_services(plan().file.settings, started);
    return std::ranges::all_of(compare_settings(started, file), &settings_difference::is_live);
  }

  void assess_file(const cluster_view& view) {
    assessed_version_ = view.version;
    // The node has chosen its settings by the repaired view too.
    const auto repaired = settings().repair().applied_to(view);
    const auto stored = settings().interpret(repaired.settings.text);
    stored_settings_ = settings().interpret(view.settings.text);
    facts_ = metadata::facts_about_file(plan(), repaired, stored, node().id);
    differing_keys_ =
        keys_of(compare_settings(stored, with_removed_services(plan().file.settings, stored)));
    rejection_.clear();
  }

  void take_step(file_action step, const cluster_view& view) {
    // The cluster counts on a node that has settled, so it waits for its turn to restart.
    const auto retry_rounds = plan_retry(step);
    if (step != file_action::restart && !retry_rounds) restart_wanted_since_.reset();
    if (retry_rounds && has_turn_to_restart(view, *retry_rounds))
      return start_again("with the settings that have failed, because the cause may have passed");
    if (step == file_action::restart && has_settled_ && !has_turn_to_restart(view, /*rounds=*/0))
      step = file_action::none;
    settings().step = step;
    has_problem_ = false;

    switch (step) {
      case file_action::await_start: return await_start(view);
      case file_action::commit:
      case file_action::record: return submit_file(view, step);
      case file_action::restart: return restart_for_settings();
      case file_action::report_refusal: return refuse_file(view, describe_refusal());
      case file_action::report_fallback: return report_fallback(view);
      case file_action::none:
        if (!is_release_failing()) return come_to_rest();
        return report_problem(view, findings::release_failing({node().name}, progress_.obstacle));
    }
  }

  /// Returns rounds_before_retry(), or nullopt unless the node runs well on a fallback.
  std::optional<unsigned> plan_retry(file_action step) const {
    const bool avoids_failed_settings =
        step == file_action::report_fallback ||
        (step == file_action::report_refusal && facts_.has_file_failed);
    // The pause grows only if the record counts this fallback.
    if (!avoids_failed_settings || !has_started() || !stored_record_.is_proven) return std::nullopt;
    return rounds_before_retry({.was_abandoned = plan().failed_start->is_abandoned,
                                .has_failed_too = has_actor_failed_,
                                .earlier_fallbacks = plan().record.fallbacks});
  }

  void report_fallback(const cluster_view& view) {
    // If an actor fails with both sources, the settings are not to blame.
    const bool has_failed_again = progress_.state == start_progress::phase::failing;
    report_problem(view, has_failed_again
                             ? findings::release_failing({node().name}, progress_.obstacle)
                             : findings::start_failed({node().name}, describe_failure()));
  }

  std::string describe_failure() const {
    const auto& error = plan().failed_start->error;
    return error.empty() ? "the process ended before it had started; see its log" : error;
  }

  std::string describe_refusal() const {
    if (facts_.has_file_failed) return "its start with the file has failed: " + describe_failure();
    if (facts_.refusal.empty())
      return "the cluster accepts the file now, but the node has not run it";
    return facts_.refusal;
  }

  void await_start(const cluster_view& view) {
    const auto waiting = not_added(progress_.obstacle, "wait, or see the node's log");
    if (progress_.state == start_progress::phase::failing)
      refuse_file(view, progress_.obstacle);
    else if (is_start_stuck())
      report_problem(view, waiting);
    else
      stay_unready(waiting);
  }

  /// Sends the file to the controller. The step `commit` makes the file the cluster's settings, and
  /// the step `record` only stores its hash.
  void submit_file(const cluster_view& view, file_action step) {
    // The next view may remove the cause of a rejection, so the file is sent once for each view.
    if (!rejection_.empty()) return refuse_file(view, rejection_);
    stay_unready(not_added("the metadata group has not confirmed them yet",
                           "wait, or start a majority of the nodes"));
    if (is_sending_ || answered_version_ == view.version) return;

    auto change = metadata::change_by_file(plan().file, view, stored_settings_);
    action_.clear();
    if (step == file_action::record) {
      change.settings = {};
      change.users.text.clear();
    } else {
      action_ =
          "apply-settings " + describe_settings_change(view.settings.text, change.settings.text());
      if (!change.users.text.empty()) action_ += " " + describe_users_change({}, change.users.text);
    }

    is_sending_ = true;
    send_cluster_command(
        node(), [&](auto command) { metadata::write_change(change, command.initUpdateShared()); },
        [this, self = handle(), version = view.version](const auto& reply) {
          const auto sent = reply ? status{understudy::done{}} : reply.error();
          post(self, task{[this, version, sent] { on_reply(version, sent); }});
        });
  }

  void on_reply(std::uint64_t version, const status& sent) {
    is_sending_ = false;
    if (!sent && !is_command_rejection(sent.error())) return;
    // A conflict passes by itself, so the next check() sends the file again.
    if (!sent && sent.error().code == errc::conflict) return;
    answered_version_ = version;
    if (!sent && version == assessed_version_) rejection_ = sent.error().text;
  }

  /// Returns true if this node may restart now, and keeps the time for which it has waited.
  ///
  /// One `settings apply` can ask all nodes to restart, which would stop the cluster if they did so
  /// at once. The nodes therefore take turns. This node first waits for `rounds` turns of all
  /// nodes, and that wait begins anew while another node is away. A node is away from the beginning
  /// of its stop until its replicas have caught up, which can take longer than a turn.
  bool has_turn_to_restart(const cluster_view& view, unsigned rounds) {
    const auto lifetime = std::max<duration>(news_lifetime, node().timing.heartbeat_timeout);
    const bool is_any_away = now() - node().observed->peer_away_at < lifetime;
    if (is_any_away || !restart_wanted_since_) restart_wanted_since_ = now();
    const auto position = std::ranges::find(view.nodes, node().id, &peer::id) - view.nodes.begin();
    const bool has_waited =
        now() - *restart_wanted_since_ >= rounds * std::ssize(view.nodes) * restart_turn;
    return !is_any_away && has_waited &&
           is_turn_to_restart(std::chrono::milliseconds{node().cluster_time_ms()},
                              static_cast<std::size_t>(position), view.nodes.size());
  }

  void restart_for_settings() {
    const auto& keys =
        facts_.equals_stored_settings ? settings().current()->restart_keys : differing_keys_;
    stay_unready(findings::restart_needed({node().name}, join_names(keys), /*further_keys=*/0));
    start_again("for the changed setting " + join_names(keys));
  }

  void come_to_rest() {
    audit(audit_record::outcome::ok);
    has_settled_ = true;
    node().notices->replace(name(), warnings());
  }

  /// Returns the ways in which the node or its file differ from the cluster's settings.
  std::vector<finding> warnings() const {
    std::vector<finding> found;
    const bool expects_file = plan().file.is_applied || !plan().withheld_ports.empty();
    if (expects_file && !plan().file.settings.empty() && !differing_keys_.empty())
      found.push_back(findings::file_differs({node().name}, join_names(differing_keys_)));
    for (const auto& each : plan().kept_in_rocksdb)
      found.push_back(findings::state_differs({node().name}, each));
    return found;
  }

  void audit(audit_record::outcome outcome) {
    if (!action_.empty())
      audit_record{node(), "offline", "local", std::exchange(action_, {})}.finish(outcome);
  }

  // -- An edit that withdraws rights

  void report_edit(const edited_access& access) {
    std::vector<finding> found;
    std::string text;
    if (access.is_stricter()) {
      found.push_back(describe_edit(node().name, access));
      text = found.front().reason + "; " + found.front().next_step;
    }
    if (std::exchange(reported_edit_, text) == text) return;
    // The operator may be unable to log in for the status.
    if (!text.empty()) node().ports.log->write(severity::event, text);
    node().notices->replace("file edit", std::move(found));
  }

  /// Records the files with which the next start compares the node's files.
  void store_files(const edited_access& access) {
    if (access.settled.settings.empty() || is_storing_files_) return;
    if (access.settled == stored_files_.first && access.pending == stored_files_.second) return;
    const std::pair files{access.settled, access.pending};
    is_storing_files_ = true;
    run_on_lane(
        lane::bulk,
        [disk = node().ports.disk, files] {
          const auto stored = store_access_texts(*disk, node_file::pending, files.second);
          return stored ? store_access_texts(*disk, node_file::settled, files.first) : stored;
        },
        [this, files](const status& stored) {
          is_storing_files_ = false;
          if (stored) stored_files_ = files;
        });
  }

  // -- The values that release 0.1.0 has stored for variables

  /// Replaces the values by the references of the node's file, once the node has started with
  /// those. A node of that release may run a program that would take a reference for the value
  /// itself, so the replacement waits for the last upgrade.
  void check_stored_values() {
    const auto view = node().view();
    const bool has_values =
        assessed_version_ == view->version && stored_settings_.text() != view->settings.text;
    if (has_values && view->is_upgraded && has_started() && !settings().runs_unstored_file())
      store_references(*view);
  }

  /// After a failure, the next tick sends the command again.
  void store_references(const cluster_view& view) {
    const versioned_text next{stored_settings_.text(), view.settings.version};
    const auto event = "has replaced the stored values of its variables by their names: " +
                       describe_settings_change(view.settings.text, next.text);
    send_cluster_command(
        node(), [&](auto command) { write_text(next, command.initUpdateShared().initSettings()); },
        [this, self = handle(), event](const auto& reply) {
          if (reply) post(self, task{[this, event] { report(event); }});
        });
  }

  // -- Problems

  finding not_added(const std::string& reason, const std::string& advice) const {
    return findings::services_not_added({node().name}, "settings", reason, advice);
  }

  void stay_unready(finding cause) const {
    cause.makes_unready = true;
    node().notices->replace(name(), {std::move(cause)});
  }

  void refuse_file(const cluster_view& view, const std::string& reason) {
    audit(audit_record::outcome::failed);
    report_problem(view,
                   not_added(reason, "correct the file if it is wrong, and restart the node"));
  }

  /// Reports a problem that lasts until the operator acts.
  void report_problem(const cluster_view& view, finding problem) {
    has_problem_ = true;
    if (std::exchange(logged_problem_, problem.reason) != problem.reason)
      node().ports.log->write(severity::event, problem.reason + "; " + problem.next_step);
    problem.makes_unready = must_stop_rollout(view);
    has_settled_ = true;
    auto notices = warnings();
    notices.push_back(std::move(problem));
    node().notices->replace(name(), std::move(notices));
  }

  /// Returns true if this node's problem makes it unready.
  ///
  /// One unready node stops a rollout, and more would only take servers from the clients. Suppose
  /// that node c has a file with a typing error, and that a and b restart for other reasons and get
  /// the same file. They serve with the stored settings, and leave it to c to stop the rollout.
  bool must_stop_rollout(const cluster_view& view) const {
    const auto own = rollout_position(*view.find(node().id));
    bool has_other_machine = false;
    for (const auto& each : view.nodes) {
      if (rollout_position(each) != own) has_other_machine = true;
      const auto heard = problems_heard_at_.find(each.id);
      const bool has_problem =
          heard != problems_heard_at_.end() && now() - heard->second < news_lifetime;
      if (has_problem && rollout_position(each) > own) return false;
    }
    return has_other_machine;
  }

  void tell_peers_of_problem() {
    for (const auto view = node().view(); const auto& each : view->nodes)
      if (each.id != node().id)
        (void)send_frame<message::SettingsProblem>({each.id, key()}, {}, [](auto) {});
  }

  const std::vector<std::string> actors_;

  const time_point started_at_ = now();
  start_progress progress_;
  time_point actors_due_since_ = now();  ///< Since when nothing keeps the actors from starting.
  bool has_ever_started_ = false;
  bool has_actor_failed_ = false;  ///< True if an actor has kept failing during this start.
  start_record stored_record_ = plan().record;
  bool has_stored_settings_ = false;
  bool is_storing_ = false;

  const bool has_values_of_file_ = has_started_with_values_of_file();
  std::uint64_t assessed_version_ = 0;  ///< The view to which the next four members refer.
  shared_settings stored_settings_;     ///< The view's settings with_references().
  file_facts facts_;
  std::vector<std::string> differing_keys_;
  std::string rejection_;               ///< Why the controller has refused the file, or empty.
  std::uint64_t answered_version_ = 0;  ///< The view for which the controller has last replied.
  bool is_sending_ = false;
  std::string action_;  ///< The change that the audit trail still lacks.
  std::optional<time_point> restart_wanted_since_;  ///< See has_turn_to_restart().
  bool has_settled_ = false;  ///< True once the node has been at rest, or has reported a problem.
  bool is_restarting_ = false;

  std::optional<std::string> reported_edit_;
  std::pair<access_texts, access_texts> stored_files_;  ///< The settled and the pending ones.
  bool is_storing_files_ = false;

  bool has_problem_ = false;
  std::string logged_problem_;
  std::map<node_id, time_point> problems_heard_at_;
};

}  // namespace

caf::actor spawn_settings_agent(caf::actor_system& system, const node_ptr& node,
                                std::vector<std::string> actors) {
  return system.spawn<settings_agent>(node, std::move(actors));
}

}  // namespace understudy
