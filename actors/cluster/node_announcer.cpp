#include "actors/cluster/node_announcer.hpp"

#include <understudy/actor.hpp>

#include "actors/cluster/configured_view.hpp"
#include "actors/cluster/users_rules.hpp"
#include "actors/leader_follower/election/leader_balancer.hpp"
#include "runtime/cluster/user_directory.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/net/tls/certificate_authority.hpp"
#include "runtime/net/tls/certificate_store.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/ports/whole_file.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>

namespace understudy::metadata {

namespace {

/// The file that holds the hash of the shared settings with which the node last started.
constexpr const char* announced_settings_file = "announced-settings";
constexpr duration announce_retry_delay = std::chrono::milliseconds{500};

class node_announcer final : public node_actor {
 public:
  node_announcer(caf::actor_config& config, node_ptr context,
                 std::shared_ptr<const cluster_config> cluster)
      : node_actor(config, std::move(context)),
        cluster_(std::move(cluster)),
        local_(*cluster_->find_node(node().name)) {}

  const char* name() const override { return "node announcer"; }

 protected:
  caf::behavior make_behavior() override {
    await_committed_view();
    return serve({});
  }

 private:
  using command_writer = std::function<void(message::ClusterCommand::Builder)>;
  using reply_handler = std::function<void(const result<std::string>&)>;

  void await_committed_view() {
    if (node().view()->is_provisional)
      return after(announce_retry_delay, [this] { await_committed_view(); });
    announce_node();
    // Any file with which a joined node starts later counts as a change.
    if (cluster_->is_received)
      remember_settings("received");
    else
      announce_settings();
    if (node().users) check_users();
    if (node().certificates) check_certificate();
  }

  /// Repeats a command until the controller has accepted or rejected the command.
  void send(const command_writer& fill, const reply_handler& on_reply) {
    send_cluster_command(
        node(), fill,
        [this, self = handle(), fill,
         on_reply](result<message::ClusterCommandReply::Reader> reply) {
          const auto text = reply ? result<std::string>{reply->getText()} : reply.error();
          post(self, task{[this, fill, on_reply, text] {
                 if (text || text.error().code == errc::invalid_config) return on_reply(text);
                 after(announce_retry_delay, [this, fill, on_reply] { send(fill, on_reply); });
               }});
        });
  }

  void report(const std::string& text) const {
    node().ports.log->write(severity::event, node().name + " " + text);
  }

  void announce_node() {
    const auto view = node().view();
    const auto* known = view->find(node().id);
    if (known == nullptr) return;
    auto own = configured_peer(local_);
    own.membership = known->membership;
    own.key_hash = known->key_hash;
    own.missing_groups = known->missing_groups;
    own.is_witness = known->is_witness;
    if (own == *known && local_.priority == raft::rules::priority_of(own.id, view->priorities))
      return;
    send([own, priority = local_.priority](
             auto command) { write_node(own, priority, command.initUpdateNode()); },
         [this](const result<std::string>& reply) {
           report(reply ? "has updated its entry in the cluster view"
                        : "cannot update its entry in the cluster view: " + reply.error().text);
         });
  }

  void announce_settings() {
    const auto wanted = configured_view({.nodes = node().nodes()}, *cluster_);
    const auto hash = hash_secret(wanted.settings);
    run_job(
        lane::bulk,
        [disk = node().ports.disk] { return read_whole_file(*disk, announced_settings_file, 128); },
        [this, wanted, hash](const result<std::string>& previous) {
          const bool adds_group = std::ranges::any_of(wanted.placements, [this](const auto& each) {
            return !node().view()->placements.contains(each.first);
          });
          if (adds_group || (previous && *previous != hash)) return send_settings(wanted, hash);
          if (!previous) remember_settings(hash);
        });
  }

  void send_settings(const cluster_view& wanted, const std::string& hash) {
    const auto fill = [wanted](message::ClusterCommand::Builder command) {
      auto settings = command.initUpdateSettings();
      settings.setText(wanted.settings);
      settings.setRebuildAfterMillis(wanted.rebuild_after_ms);
      auto placements = settings.initPlacements(static_cast<unsigned>(wanted.placements.size()));
      for (unsigned i = 0; const auto& [group, placement] : wanted.placements)
        write_placement(group, placement, placements[i++]);
    };
    send(fill, [this, hash](const result<std::string>& reply) {
      report(reply
                 ? "has published the changed settings of " + cluster_->file
                 : "cannot publish the settings of " + cluster_->file + ": " + reply.error().text);
      if (reply) remember_settings(hash);
    });
  }

  void remember_settings(const std::string& hash) {
    run_job(
        lane::bulk,
        [hash, disk = node().ports.disk] {
          return replace_file(*disk, announced_settings_file, hash);
        },
        [this](const status& stored) {
          if (!stored) report("cannot record its settings: " + stored.error().text);
        });
  }

  void check_users() {
    const auto check_again = [this] { after(std::chrono::seconds{1}, [this] { check_users(); }); };
    auto own = node().users->own_file();
    const auto now_ms = node().cluster_time_ms();
    own.publisher = node().name;
    own.changed_at_ms += now_ms - node().ports.clock->wall_ms();
    if (own.text == rejected_users_ || !supersedes(own, node().view()->users, now_ms))
      return check_again();
    send([own](auto command) { write_users(own, command.initUpdateUsers()); },
         [this, own, check_again](const result<std::string>& reply) {
           if (!reply) {
             rejected_users_ = own.text;
             report("cannot publish the users of " + cluster_->users + ": " + reply.error().text);
           } else if (!(*reply).empty()) {
             report("has published the users of " + cluster_->users);
           }
           check_again();
         });
  }

  void check_certificate() {
    after(std::chrono::hours{1}, [this] { check_certificate(); });
    const auto current = node().certificates->current();
    if (is_renewing_ || !has_pinned_key(current->names())) return;
    const auto hosts = node_certificate_names(*cluster_, local_);
    const auto [not_before, not_after] = current->validity();
    const auto age = node().cluster_time_ms() / 1000 - not_before;
    if (age >= 0 && 3 * age < not_after - not_before &&
        std::ranges::all_of(hosts, [&](const auto& each) {
          return std::ranges::count(current->names(), each) > 0;
        }))
      return;
    is_renewing_ = true;
    run_job(
        lane::bulk,
        [path = local_.tls + "/tls.key"] {
          const auto key = read_pem_file(path);
          return key ? make_signing_request(*key) : key.error();
        },
        [this, hosts](const result<std::string>& request) {
          if (request) return renew_certificate(*request, hosts);
          finish_renewal(request.error());
        });
  }

  void renew_certificate(const std::string& request, const std::vector<std::string>& hosts) {
    const auto fill = [own = node().name, request,
                       hosts](message::ClusterCommand::Builder command) {
      auto renewal = command.initRenewCertificate();
      renewal.setNode(own);
      renewal.setSigningRequest(request);
      auto list = renewal.initHosts(static_cast<unsigned>(hosts.size()));
      for (unsigned i = 0; i < list.size(); ++i) list.set(i, hosts[i]);
    };
    send(fill, [this](const result<std::string>& reply) {
      if (!reply) return finish_renewal(reply.error());
      run_job(
          lane::bulk,
          [directory = local_.tls, text = *reply] {
            return install_renewed_certificate(directory, text);
          },
          [this](const status& written) { finish_renewal(written); });
    });
  }

  /// The certificate monitor loads the new file, and reports the success.
  void finish_renewal(const status& outcome) {
    is_renewing_ = false;
    if (!outcome) report("cannot renew its certificate: " + outcome.error().text);
  }

  std::shared_ptr<const cluster_config> cluster_;
  node_config local_;
  std::string rejected_users_;
  bool is_renewing_ = false;
};

}  // namespace

caf::actor spawn_node_announcer(caf::actor_system& system, const node_ptr& node,
                                const std::shared_ptr<const cluster_config>& config) {
  return system.spawn<node_announcer>(node, config);
}

}  // namespace understudy::metadata
