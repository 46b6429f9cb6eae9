#include "actors/cluster/metadata/founder.hpp"

#include "actors/cluster/metadata/controller.hpp"
#include "actors/cluster/settings/shared_changes.hpp"
#include "actors/entity/work/held_work.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/findings/notices.hpp"

#include <caf/actor_system.hpp>

#include <deque>

namespace understudy::metadata {

namespace {

/// The nodes of a new cluster start within moments, which is no reason for a line in the log.
constexpr duration auto_init_log_delay = std::chrono::seconds{3};

actor_key founder_key() {
  return actor_key_of("founder");
}

/// A command `init` that waits for the first view.
struct init_command {
  init_callback on_done;
  bool is_on_hold = false;
  time_point deadline = {};
};

/// The contents of a FoundingReply.
struct founding_vote {
  std::string refusal;     ///< Empty if the node agrees.
  cluster_id id;           ///< The id that the node has already, or none.
  cluster_id proposed_id;  ///< The proposal that the node has stored, or none.
};

/// The initiator's state.
struct founding_attempt {
  std::uint64_t round = 0;  ///< Identifies the attempt in its messages. 0 before the first poll.
  cluster_id id = {};       ///< None during the poll, and chosen when the prepare phase begins.
  std::map<node_id, founding_vote> votes = {};
};

/// Returns the id that a node has already, or else the id of an interrupted attempt, or else
/// `fresh`. The initiator may have committed that attempt, and then lost its disk.
cluster_id choose_cluster_id(const std::map<node_id, founding_vote>& votes, cluster_id fresh) {
  for (const auto field : {&founding_vote::id, &founding_vote::proposed_id})
    for (const auto& [node, vote] : votes)
      if (!(vote.*field).is_none()) return vote.*field;
  return fresh;
}

class founder final : public node_actor {
 public:
  founder(caf::actor_config& config, node_ptr context, bool auto_init)
      : node_actor(config, std::move(context)), auto_init_(auto_init) {
    for (const auto& each : node().nodes()) names_.push_back(each.name);
    register_as(founder_key());
    report_waiting();
  }

  const char* name() const override { return "founder"; }

  void on_exit() override {
    commands_.clear();
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    // The arrival of the first view ends the wait.
    if (is_waiting()) post(node().registry->find(partition_manager_key()), watch_view{handle()});
    tick();
    dispatch_table table{{
        on<message::InitRequest>(std::bind_front(&founder::on_init_request, this)),
        on<message::InitReply>(std::bind_front(&founder::on_init_reply, this)),
        on<message::FoundingRequest>(std::bind_front(&founder::vote, this)),
        on<message::FoundingReply>(std::bind_front(&founder::count_vote, this)),
    }};
    return serve(std::move(table), {[this](const init_command& command) { add_command(command); },
                                    [this](const view_changed&) { finish_waiting(); }});
  }

 private:
  using from_type = const understudy::sender&;

  /// Returns true until this node has a committed view.
  bool is_waiting() const { return node().view()->is_provisional; }
  bool is_initiator() const { return names_.front() == node().name; }
  /// Returns true while a command `init` at some node waits for this initiator.
  bool is_requested() const { return now() < requested_until_; }
  /// Returns true if this node should drive the two phases now.
  bool is_founding() const {
    return is_waiting() && is_initiator() && (auto_init_ || is_requested());
  }

  void tick() {
    // The ticks end with the first view.
    if (!is_waiting()) {
      finish_waiting();
      return;
    }

    // Any message may be lost, so each tick repeats those of the current phase.
    if (is_founding())
      poll();
    else
      attempt_ = {};
    repeat_commands();
    report_waiting();
    after(node().timing.heartbeat, [this] { tick(); });
  }

  void report_waiting() {
    if (!is_waiting()) {
      node().notices->replace(name(), {});
      return;
    }
    const auto waiting = findings::not_initialized({node().name}, find_obstacle().value_or(""));
    node().notices->replace(name(), {waiting});

    // Log each reason once, and not with every tick.
    if (now() < logs_from_ || logged_ == waiting.reason) return;
    logged_ = waiting.reason;
    node().ports.log->write(severity::event, waiting.reason + "; " + waiting.next_step);
  }

  // -- The node that has received the command

  void add_command(const init_command& command) {
    if (!is_waiting()) {
      finish(command, /*is_new=*/false);
      return;
    }
    commands_.push_back(
        {command.on_done, command.is_on_hold, now() + node().timing.command_timeout()});
    repeat_commands();
  }

  void on_init_reply(message::InitReply::Reader reply, from_type) {
    obstacle_ = reply.getObstacle();
  }

  void repeat_commands() {
    // Fail the commands whose time is up. The initiator may still commit, so the outcome is
    // unknown.
    const auto obstacle = obstacle_.empty() ? describe_silence({names_.front()}) : obstacle_;
    while (!commands_.empty() && now() >= commands_.front().deadline) {
      commands_.front().on_done(failure{
          errc::unreachable,
          "it is unknown whether the cluster has been created, and the command can be repeated: " +
              obstacle});
      commands_.pop_front();
    }
    if (commands_.empty()) {
      obstacle_.clear();
      return;
    }

    // Ask the initiator to keep trying for as long as the newest command waits.
    const auto left = commands_.back().deadline - now();
    (void)send_frame<message::InitRequest>({node_id_of(names_.front()), key()}, {}, [&](auto out) {
      out.setMillis(static_cast<std::uint32_t>(left / std::chrono::milliseconds{1}));
      out.setIsOnHold(commands_.back().is_on_hold);
    });
  }

  void finish_waiting() {
    if (is_waiting()) return;
    report_waiting();

    // The initiator has now stored the first view, and passes it on to the other nodes.
    const auto ended_attempt = std::exchange(attempt_, {});
    if (!ended_attempt.id.is_none()) {
      const auto update = make_view_update(node(), encode_view(*node().view()));
      for (const auto& each : names_) (void)node().send(node_id_of(each), update);
    }
    for (const auto& each : std::exchange(commands_, {}))
      finish(each, node().identity->origin().found_groups.empty());
  }

  /// Answers `command` once the cluster has proved to work.
  ///
  /// An operator may stop a node as soon as `init` has succeeded. But the first view may still be
  /// on one disk only, and each group needs all its replicas for its first start. The command
  /// therefore succeeds only after a later view, or after a reply of the controller.
  void finish(const init_command& command, bool is_new) const {
    const auto text = "the cluster " + node().cluster +
                      (is_new ? " has been created" : " exists already; nothing was changed");
    if (node().view()->version > first_view_version(1)) {
      command.on_done(text);
      return;
    }
    send_cluster_command(
        node(), [](auto out) { out.setDescribe(); },
        [command, text](const auto& reply) {
          if (reply) {
            command.on_done(text);
            return;
          }
          command.on_done(failure{errc::unreachable, "the cluster may be incomplete: " +
                                                         reply.error().text + "; repeat init"});
        });
  }

  // -- The initiator

  void on_init_request(message::InitRequest::Reader request, from_type from) {
    const bool was_requested = is_requested();
    const auto left =
        std::min(std::chrono::milliseconds{request.getMillis()}, node().timing.heartbeat_timeout);
    requested_until_ = std::max(requested_until_, now() + left);
    is_hold_requested_ = request.getIsOnHold();
    if (!was_requested && is_founding()) {
      poll();
      return;
    }

    // Tell the sender why its command still waits.
    std::string obstacle;
    if (!is_waiting())
      obstacle = describe_member();
    else if (is_initiator())
      obstacle = find_obstacle().value_or("");
    else
      obstacle = describe_other_file(node().name_of(from.node));
    (void)send_frame<message::InitReply>(from.reply_address(), {},
                                         [&](auto reply) { reply.setObstacle(obstacle); });
  }

  /// Sends the request of the current phase to all nodes, including this one.
  void poll() {
    // The round tells the votes for this attempt from those for an earlier one. It is never 0.
    if (attempt_.round == 0) attempt_.round = node().ports.random->next() | 1;
    for (const auto& each : names_)
      (void)send_frame<message::FoundingRequest>({node_id_of(each), key()}, {}, [this](auto out) {
        out.setRound(attempt_.round);
        write_names(names_, out.initNodes(static_cast<unsigned>(names_.size())));
        out.setIsRequested(is_requested());
        out.setProposedId(attempt_.id.value);
        out.setSettings(node().view()->settings.text);
        out.setUsers(node().view()->users.text);
      });
  }

  void count_vote(message::FoundingReply::Reader reply, from_type from) {
    if (!is_founding() || reply.getRound() != attempt_.round || !node().has_node(from.node)) return;
    attempt_.votes[from.node] = {
        reply.getRefusal(), {reply.getClusterId()}, {reply.getProposedId()}};
    if (find_obstacle()) return;

    // All nodes have agreed to the poll: choose the id, and ask them to prepare.
    if (attempt_.id.is_none()) {
      attempt_.id = choose_cluster_id(attempt_.votes, {node().ports.random->next() | 1});
      poll();
      return;
    }

    // All nodes have prepared: commit, by handing the first view to the local view agent.
    auto first = *node().view();
    first.version = first_view_version(1);
    first.hold.is_copy = is_requested() && is_hold_requested_;
    if (first.hold.is_copy && node().entity_host)
      first.hold.work = entities::describe_work_to_hold(*node().entity_host);
    (void)node().send(node().id, make_view_update(node(), encode_view(first), attempt_.id));
  }

  /// Returns why the current phase is not complete, or nullopt.
  std::optional<std::string> find_obstacle() const {
    if (!is_founding()) return std::nullopt;
    std::vector<std::string> silent;
    for (const auto& each : names_) {
      const auto vote = attempt_.votes.find(node_id_of(each));
      const bool has_voted = vote != attempt_.votes.end();
      if (has_voted && !vote->second.refusal.empty()) return vote->second.refusal;
      const bool is_preparing = !attempt_.id.is_none();
      if (!has_voted || (is_preparing && vote->second.proposed_id != attempt_.id))
        silent.push_back(each);
    }
    if (silent.empty()) return std::nullopt;
    return describe_silence(silent);
  }

  // -- Every node

  void vote(message::FoundingRequest::Reader request, from_type from) {
    // A stored proposal counts only for the list of nodes for which it was made.
    const auto origin = node().identity->origin();
    const auto proposed_id = origin.proposed_nodes == names_ ? origin.proposed_id : cluster_id{};
    const cluster_id wanted{request.getProposedId()};
    const auto allowed = check_founding_request(request, origin, node().name_of(from.node));
    const auto reply = [this, to = from.reply_address(), round = request.getRound()](
                           const status& answer, cluster_id prepared) {
      (void)send_frame<message::FoundingReply>(to, {}, [&](auto out) {
        out.setRound(round);
        out.setRefusal(answer ? "" : answer.error().text);
        out.setClusterId(node().identity->id().value);
        out.setProposedId(prepared.value);
      });
    };

    // A refusal, a poll and a repeated prepare request need no write to the disk.
    if (!allowed) {
      reply(allowed, proposed_id);
      return;
    }
    if (wanted.is_none() || wanted == proposed_id) {
      reply(understudy::done{}, proposed_id);
      return;
    }

    // A new proposal must be durable before the vote. The initiator repeats its request, so one
    // that arrives during the write can be ignored.
    if (is_storing_) return;
    is_storing_ = true;
    // The view agent stores the first view in the same lane, and so reads the final proposal.
    run_on_lane(
        lane::sync,
        [disk = node().ports.disk, identity = node().identity,
         next = directory_origin{wanted, names_}] { return store_origin(*disk, *identity, next); },
        [this, reply, wanted](const status& stored) {
          is_storing_ = false;
          if (stored) {
            reply(stored, wanted);
            return;
          }
          const auto& [code, cause] = stored.error();
          reply(failure{code, node().name + " cannot store the cluster id: " + cause}, wanted);
        });
  }

  /// Checks that this node may take part in the attempt of `initiator`. The error is the refusal.
  status check_founding_request(message::FoundingRequest::Reader request,
                                const directory_origin& origin,
                                const std::string& initiator) const {
    const auto own = node().identity->id();
    const cluster_id wanted{request.getProposedId()};

    // A node must not help to found a second cluster. Besides a committed view, three things show
    // that it belongs to one already:
    // - It has received a cluster id since its start, so its first view is on the way to the disk.
    // - Its directory has been part of a cluster, and has lost only the view. Such a node agrees if
    //   an operator runs `init`, which is the way out if no other node has a view either.
    // - Its cluster id differs from the proposed one.
    const bool is_storing_view = own != first_id_ && !is_initiator();
    const bool was_member = !origin.found_groups.empty() && !request.getIsRequested();
    const bool has_other_id = !own.is_none() && !wanted.is_none() && own != wanted;
    if (!is_waiting() || is_storing_view || was_member || has_other_id)
      return failure{errc::invalid_config, describe_member()};

    // The cluster takes the initiator's files, so the nodes, settings and users must be the same.
    if (read_names(request.getNodes()) != names_ || initiator != names_.front())
      return failure{errc::invalid_config, describe_other_file(initiator)};
    if (const auto differences = compare_settings(upgrade_stored(request.getSettings()),
                                                  upgrade_stored(node().view()->settings.text));
        !differences.empty())
      return failure{errc::invalid_config, "the files of " + initiator + " and " + node().name +
                                               " differ in " + differences.front().key +
                                               "; correct the wrong file, and restart its node"};
    if (const auto& users = node().view()->users.text;
        request.hasUsers() && request.getUsers().cStr() != users)
      return failure{errc::invalid_config,
                     "the users files of " + initiator + " and " + node().name + " differ in " +
                         describe_first_difference(request.getUsers(), users) +
                         "; copy the right file to the other node, and restart that node"};

    // A proposal binds this node to the initiator that has made it, which may still commit.
    if (const auto& bound = origin.proposed_nodes;
        !bound.empty() && bound.front() != initiator && bound.front() != node().name)
      return failure{errc::invalid_config,
                     node().name + " has taken part in an interrupted init of " +
                         join_names(bound) +
                         "; list these nodes in its file again, or empty its data directory"};
    if (!auto_init_ && !request.getIsRequested())
      return failure{errc::invalid_config, "auto_init is off on " + node().name};
    return understudy::done{};
  }

  std::string describe_member() const {
    return node().name + " already belongs to a cluster; add new nodes with `run --join`";
  }
  std::string describe_other_file(const std::string& other) const {
    return "the files of " + other + " and " + node().name + " list different nodes (" +
           node().name + " lists " + join_names(names_) +
           "); correct the wrong file, and restart its node";
  }
  std::string describe_silence(const std::vector<std::string>& names) const {
    std::string error;
    for (const auto& each : names)
      if (error.empty() && node().ports.network)
        error = node().ports.network->dial_error(node_id_of(each));
    return "no reply from " + join_names(names) + (error.empty() ? "" : ": " + error) +
           "; init needs every node of the file, started without --join";
  }

  const bool auto_init_;
  const cluster_id first_id_ = node().identity->id();  ///< The cluster id at this actor's start.
  std::vector<std::string> names_;  ///< The nodes of the file, sorted, if the node is waiting.
  const time_point logs_from_ = now() + (auto_init_ ? auto_init_log_delay : duration{0});
  std::string logged_;                 ///< The last reason for waiting that the log has.
  std::deque<init_command> commands_;  ///< In the order of their deadlines.
  std::string obstacle_;               ///< The initiator's last reply to `commands_`.
  time_point requested_until_;  ///< Until then, a command at some node waits for this initiator.
  bool is_hold_requested_ = false;  ///< True if that command is a restore.
  founding_attempt attempt_;
  bool is_storing_ = false;  ///< True while a proposal is being written to the disk.
};

}  // namespace

caf::actor spawn_founder(caf::actor_system& system, const node_ptr& node, bool auto_init) {
  return system.spawn<founder>(node, auto_init);
}

void init_cluster(const node_context& node, init_callback on_done, bool is_on_hold) {
  post(node.registry->find(founder_key()), init_command{std::move(on_done), is_on_hold});
}

}  // namespace understudy::metadata
