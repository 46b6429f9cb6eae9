// check() runs after each new view and once per second. It keeps no plan: each of its four steps
// compares the node with the view, and sends a command if they differ.
//
// 1. announce_node(): the node's own entry, such as its addresses.
// 2. submit_repair(): an *offline repair*, which is a change of the settings or users that an
//    operator has made in the data directory of the stopped node.
// 3. add_groups(): the *groups* (services, singletons and virtual addresses) that the view lacks.
// 4. check_certificate(): the renewal of a certificate that the cluster has issued.
//
// A repair is written to the audit log. An `action` is the text of such a
// line.

#include "actors/cluster/metadata/node_announcer.hpp"

#include "actors/cluster/metadata/configured_view.hpp"
#include "actors/cluster/settings/shared_changes.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/node/cluster/priorities.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/telemetry/audit.hpp"

#include <caf/actor_system.hpp>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

namespace understudy::metadata {

namespace {

/// How long the actor waits before it repeats a command that the controller has answered.
constexpr duration announcement_pause = std::chrono::minutes{1};

class node_announcer final : public node_actor {
 public:
  node_announcer(caf::actor_config& config, node_ptr context,
                 std::shared_ptr<const cluster_config> cluster)
      : node_actor(config, std::move(context)), cluster_(std::move(cluster)) {
    if (node().access.settings) local_ = *cluster_->find_node(node().name);
  }

  const char* name() const override { return "node announcer"; }

 protected:
  caf::behavior make_behavior() override {
    post(node().registry->find(partition_manager_key()), watch_view{handle()});
    tick();
    return serve({}, {[this](const view_changed&) { check(); }});
  }

 private:
  using command_writer = std::function<void(message::ClusterCommand::Builder)>;
  using reply_handler = std::function<void(const result<std::string>&)>;

  void tick() {
    check();
    after(std::chrono::seconds{1}, [this] { tick(); });
  }

  void check() {
    const auto view = node().view();
    const auto* known = view->find(node().id);
    // Only a member of an existing cluster has something to announce.
    if (view->is_provisional || known == nullptr) return;
    // A node that a test has configured without a file has only its groups to announce.
    if (!node().access.settings) {
      add_groups(*view);
      return;
    }

    // Only one command is pending at a time, so the order of these steps is their priority.
    announce_node(*view, *known);
    submit_repair(*view);
    const auto& settings = *node().access.settings;
    if (settings.step == file_action::none && !std::exchange(has_compared_files_, true))
      report_file_differences();
    // The tables of new groups come from the file, so they wait until nothing speaks against it.
    if (settings.step == file_action::none || settings.step == file_action::record)
      add_groups(*view);
    if (!known->key_hash.empty() && node().access.uses_tls()) check_certificate(*view);
  }

  /// Sends a command, unless a command is pending or the controller has recently answered a command
  /// with the same `topic`. Without a controller, the next check() tries again.
  void send(const std::string& topic, const command_writer& fill, const reply_handler& on_reply) {
    std::erase_if(answered_, [this](const auto& each) { return now() >= each.second; });
    if (answered_.contains(topic) || is_sending_) return;
    is_sending_ = true;

    // The callback runs outside this actor, so it copies the text and posts it here.
    send_cluster_command(
        node(), fill,
        [this, self = handle(), topic,
         on_reply](result<message::ClusterCommandReply::Reader> reply) {
          const auto text = reply ? result<std::string>{reply->getText()} : reply.error();
          post(self, task{[this, topic, on_reply, text] { finish_send(topic, on_reply, text); }});
        });
  }

  void finish_send(const std::string& topic, const reply_handler& on_reply,
                   const result<std::string>& text) {
    is_sending_ = false;
    const bool is_answered = text || is_command_rejection(text.error());
    if (!is_answered) return;
    answered_[topic] = now() + announcement_pause;
    on_reply(text);
  }

  /// Logs `text`, which continues a sentence that begins with the node's name.
  void report(const std::string& text) const {
    node().ports.log->write(severity::event, node().name + " " + text);
  }

  // -- The node's files and its entry in the view

  /// Logs how the settings and the users in the node's files differ from those of the cluster,
  /// which are the ones in effect. An operator might otherwise expect an edit to work.
  void report_file_differences() const {
    const auto shared = node().access.settings->current();
    const auto& own = origin_of(*cluster_).file_settings;
    const auto& used = shared->values;
    // A file for `run --join` needs only the cluster's name.
    const bool is_whole_file = has_tables_besides_cluster(own) || !has_tables_besides_cluster(used);
    const auto keys = keys_of(compare_settings(used, with_removed_services(own, used)));
    if (!own.empty() && is_whole_file && !keys.empty()) {
      const auto change = check_settings_change(used, own);
      report(fmt::format(
          "uses the cluster's settings, from which {} differs in {}; {}", cluster_->file,
          fmt::join(keys, ", "),
          change ? "if the file is newer, run `settings apply --config " + cluster_->file + "`"
                 : change.error().text));
    }
    if (!cluster_->users.empty() && !origin_of(*cluster_).file_users.empty() &&
        origin_of(*cluster_).file_users != shared->users.text)
      report("uses the cluster's users, from which " + cluster_->users +
             " differs; change users with the command `users`");
  }

  /// Sends `updateNode` if the node's entry in the view, `known`, differs from its configuration.
  void announce_node(const cluster_view& view, const peer& known) {
    auto own = with_recorded_fields(configured_peer(local_), known);
    // The next start recognizes by the entry that the file opens a port (start_rules.cpp).
    if (node().access.settings->is_restricted_by_file()) {
      own.admin = known.admin;
      own.frontends = known.frontends;
    }
    const bool has_moved = own != known || local_.priority != priority_of(own.id, view.priorities);

    // A node with a certificate of its own announces the key, so that the cluster can revoke it.
    const auto key = node().access.uses_tls() && known.key_hash.empty()
                         ? node().access.certificates->current()->key_hash()
                         : "";
    if (!key.empty() && std::ranges::count(own.file_keys, key) == 0) own.file_keys.push_back(key);
    if (!has_moved && own == known) return;
    send(
        "node " + key,
        [&](auto command) { write_node(own, local_.priority, command.initUpdateNode()); },
        [this, has_moved](const result<std::string>& reply) {
          if (!reply)
            report("cannot update its entry in the cluster view: " + reply.error().text);
          else if (has_moved)
            report("has updated its entry in the cluster view");
        });
  }

  // -- An offline repair

  /// Takes the next step in passing an offline repair to the cluster.
  void submit_repair(const cluster_view& view) {
    const auto& stored = node().access.settings->repair();
    if (stored.is_empty() || has_finished_repair_) return;
    const auto pending = stored.pending_in(view);
    audit_repair(users_repair_action_, stored.users, view.users, describe_users_change);
    audit_repair(settings_repair_action_, stored.settings, view.settings, describe_settings_change);
    if (pending.is_empty()) {
      finish_repair(view);
      return;
    }
    // The users go first and alone, so that refused settings cannot lock the operator out.
    const bool is_users = !pending.users.text.empty();
    send(
        is_users ? "repair users" : "repair settings",
        [&](message::ClusterCommand::Builder command) {
          auto shared = command.initUpdateShared();
          if (is_users)
            write_text(pending.users, shared.initUsers());
          else
            write_text(pending.settings, shared.initSettings());
        },
        [this](const result<std::string>& reply) {
          // After a concurrent change, the next view ends the repair.
          if (!reply && reply.error().code != errc::conflict)
            drop_refused_repair(reply.error().text);
        });
  }

  /// Audits the repair of one text: as `unknown` when only this node uses it, and again when the
  /// cluster has decided. `action` is not empty between the two lines.
  void audit_repair(std::string& action, const versioned_text& own, const versioned_text& current,
                    decltype(describe_users_change)* describe) const {
    if (own.text.empty()) return;
    if (own.text == current.text) {
      audit(std::exchange(action, {}), audit_record::outcome::ok);
    } else if (own.version != current.version) {
      // Another change has replaced the text on which the repair is based.
      audit(std::exchange(action, {}), audit_record::outcome::failed);
    } else if (action.empty()) {
      action = "repair " + describe(current.text, own.text);
      audit(action, audit_record::outcome::unknown);
    }
  }

  void audit(const std::string& action, audit_record::outcome outcome) const {
    if (!action.empty()) audit_record{node(), "offline", "local", action}.finish(outcome);
  }

  /// Deletes the repair and starts the node again, because some settings change only at a start.
  void drop_refused_repair(const std::string& reason) {
    has_finished_repair_ = true;
    audit(users_repair_action_, audit_record::outcome::failed);
    audit(settings_repair_action_, audit_record::outcome::failed);
    report("has dropped its offline repair, which the cluster refuses: " + reason);
    run_on_lane(
        lane::bulk, [disk = node().ports.disk] { return disk->remove(repair_file); },
        [this](const status& removed) {
          if (removed && node().access.settings->start_again) {
            node().access.settings->start_again();
            return;
          }
          report(
              "still uses the refused repair; stop the node, delete any file `repair` in its data "
              "directory, and start it");
        });
  }

  /// Deletes the repair, because the view has either adopted or overtaken it.
  void finish_repair(const cluster_view& view) {
    has_finished_repair_ = true;
    const auto& stored = node().access.settings->repair();
    const auto is_adopted = [](const versioned_text& own, const versioned_text& current) {
      return own.text.empty() || own.text == current.text;
    };
    report(is_adopted(stored.settings, view.settings) && is_adopted(stored.users, view.users)
               ? "has passed its offline repair to the cluster"
               : "has dropped its offline repair, because the cluster has newer settings or users; "
                 "stop the node and repeat the command if necessary");
    run_on_lane(
        lane::bulk, [disk = node().ports.disk] { return disk->remove(repair_file); },
        [](const status&) {});
  }

  // -- New groups

  /// Asks the controller to place the services and singletons that this node is the first to run.
  void add_groups(const cluster_view& view) {
    if (node().access.settings && node().access.settings->current()->needs_new_start) return;
    if (groups_checked_in_ == view.version) return;

    // Find the groups that this node runs and the view lacks, and add their tables to the settings.
    if (wanted_.placements.empty()) wanted_ = configured_view({.nodes = view.nodes}, *cluster_);
    std::vector<std::string> services, groups;
    for (const auto& [name, group] : wanted_.placements)
      if (!view.placements.contains(name)) groups.push_back(name);
    for (const auto& each : cluster_->services) services.push_back(each.name);
    const auto& own = origin_of(*cluster_).settings;
    const auto& settings = node().access.settings;
    const auto stored =
        settings ? settings->parse(view.settings.text) : upgrade_stored(view.settings.text);
    const auto with_services = with_missing_tables(stored, own, "service", services);
    const auto text = with_missing_tables(with_services, own, "singleton", groups).text();
    if (groups.empty() && text == view.settings.text) {
      groups_checked_in_ = view.version;
      node().notices->replace(name(), {});
      return;
    }

    // Send the new settings together with the groups' initial placements.
    const auto fill = [&](message::ClusterCommand::Builder command) {
      auto shared = command.initUpdateShared();
      write_text({text, view.settings.version}, shared.initSettings());
      auto placements = shared.initPlacements(static_cast<unsigned>(groups.size()));
      for (unsigned i = 0; i < placements.size(); ++i)
        write_placement(groups[i], wanted_.placements.at(groups[i]), placements[i]);
    };
    send(fmt::format("groups {}", view.version), fill, [this](const result<std::string>& reply) {
      // After a conflict, the next view causes another attempt.
      if (reply || reply.error().code == errc::conflict) return;
      const auto problem = findings::services_not_added(
          {node().name}, "services", reply.error().text, "the services then start by themselves");
      node().ports.log->write(severity::event, problem.reason);
      node().notices->replace(name(), {problem});
    });
  }

  // -- The certificate

  /// Renews the certificate that the cluster has issued to this node, if that is due.
  void check_certificate(const cluster_view& view) {
    const auto current = node().access.certificates->current();
    const auto [not_before, not_after] = current->validity();
    const auto age = node().cluster_time_ms() / 1000 - not_before;
    // The certificate is old after a third of its lifetime.
    const bool is_old = age < 0 || 3 * age >= not_after - not_before;
    const auto basis = view.authority_id + " " + std::to_string(view.settings.version);

    // A new authority or new settings call for a renewal at once.
    const bool is_due = is_old && now() >= next_renewal_at_;
    if (basis == certificate_basis_ && !is_due) return;
    if (!signing_request_) {
      load_signing_request();
      return;
    }
    const auto hosts = node_certificate_names(node().access.settings->current()->parsed, local_);
    const auto fill = [&](message::ClusterCommand::Builder command) {
      auto renewal = command.initRenewCertificate();
      renewal.setNode(node().name);
      renewal.setSigningRequest(*signing_request_);
      write_names(hosts, renewal.initHosts(static_cast<unsigned>(hosts.size())));
    };
    send("certificate " + basis, fill, [this, basis, hosts](const result<std::string>& reply) {
      certificate_basis_ = basis;
      next_renewal_at_ = now() + std::chrono::hours{1};
      if (!reply) {
        report("cannot renew its certificate: " + reply.error().text);
        return;
      }
      install_certificate(*reply, hosts);
    });
  }

  /// Builds the signing request from the node's key file, off the event loop, and checks again.
  void load_signing_request() {
    if (now() < next_key_read_at_) return;
    next_key_read_at_ = now() + announcement_pause;
    run_on_lane(
        lane::bulk,
        [path = local_.tls + "/tls.key"] {
          const auto key = read_pem_file(path);
          return key ? make_signing_request(*key) : key.error();
        },
        [this](const result<std::string>& request) {
          if (!request) {
            report("cannot renew its certificate: " + request.error().text);
            return;
          }
          signing_request_ = *request;
          check();
        });
  }

  /// The certificate monitor loads the new files, and reports the success.
  void install_certificate(const std::string& text, std::vector<std::string> hosts) {
    // The controller omits the hosts that it may not sign. Tell the operator which are missing.
    if (const auto issued = parse_certificates({"the new certificate", text}))
      for (const auto& name : alternative_names((*issued).front().get())) std::erase(hosts, name);
    if (!hosts.empty())
      report(fmt::format(
          "has no certificate for {}, because the cluster has not checked these hosts; add them to "
          "http_hosts, or replace the node with a token from `nodes token --host`",
          fmt::join(hosts, ", ")));
    run_on_lane(
        lane::bulk,
        [directory = local_.tls, text] { return install_renewed_certificate(directory, text); },
        [this](const status& written) {
          if (written) return;
          // Forgetting the basis causes another renewal.
          certificate_basis_.clear();
          report("cannot renew its certificate: " + written.error().text);
        });
  }

  std::shared_ptr<const cluster_config> cluster_;
  node_config local_;
  bool has_compared_files_ = false;  ///< True once report_file_differences() has run.
  std::string users_repair_action_;  ///< See audit_repair().
  std::string settings_repair_action_;
  bool has_finished_repair_ = false;            ///< True once the repair is adopted or dropped.
  bool is_sending_ = false;                     ///< Set by send(), and cleared by finish_send().
  std::map<std::string, time_point> answered_;  ///< The end of the pause for each topic.
  cluster_view wanted_;                         ///< The initial placements of the node's groups.
  std::uint64_t groups_checked_in_ = 0;         ///< A view version that has all of these groups.
  /// The authority and the version of the settings at the last renewal.
  std::string certificate_basis_;
  std::optional<std::string> signing_request_;
  time_point next_renewal_at_{};
  time_point next_key_read_at_{};
};

}  // namespace

caf::actor spawn_node_announcer(caf::actor_system& system, const node_ptr& node,
                                const std::shared_ptr<const cluster_config>& config) {
  return system.spawn<node_announcer>(node, config);
}

}  // namespace understudy::metadata
