// Each call of a command carries one *step*. on_call() dispatches it, and the sections of the class
// follow: schemas, the hold, the reservation, and the steps in partitions for a backup and for a
// restore.
//
// - An *attempt* is one run of a command. It first *reserves* the node, so that no other command
//   interferes. Each call renews the reservation.
// - A *position* says which writes a replica has: a log index, or a version vector if the partition
//   has several writers.
// - To *pin* a partition is to start a snapshot of its local replica, which the command reads
//   later.
// - To *stage* records is to collect the parts of one write, which may exceed an HTTP body.
//
// A step reaches a partition in one of two ways. in_replica() runs a function in the actor of the
// local replica. submit() sends a replicated request, which any node can do. In both cases, the
// callback runs in this actor.

#include "actors/cluster/backup/backup_agent.hpp"

#include "actors/client/gateway_client.hpp"
#include "actors/cluster/backup/hold_rules.hpp"
#include "actors/cluster/partitions/partition_manager.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/held_work.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "actors/replication/replica/change_feed.hpp"
#include "actors/replication/replica/replica_position.hpp"
#include "actors/replication/replica/snapshots/snapshot_export.hpp"
#include "messages/well_formed.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <map>

#include "messages/snapshot.capnp.h"
#include "messages/status.capnp.h"

namespace understudy::backup {

namespace {

using namespace std::chrono_literals;
using entities::serialize;
using message::BackupReply;
using message::BackupRequest;
using message::ImportRecords;
using responder = std::function<void(std::string)>;

/// The silence after which the agent drops the state of a command.
constexpr duration reservation_timeout = 60s;
/// The silence after which another command may take over the node.
constexpr duration reservation_takeover = 5s;
constexpr duration catch_up_poll_interval = 10ms;
/// The size at which the reply to `read` is full.
constexpr std::size_t read_reply_bytes = 2u << 20;
/// The longest pause that the agent asks for between two reads.
constexpr duration read_rest_max = 100ms;

/// One partition of a service that this node knows.
struct partition_ref {
  const entities::hosted_service* owner = nullptr;
  std::uint32_t index = 0;

  partition_id id() const { return {index, owner->partitions}; }
  std::string name() const { return group_name(owner->name(), id()); }
};

/// Receives the result of a step in one partition. The error `unreachable` is temporary.
using step_callback = snapshot_callback;

/// Collects the results of a step in several partitions, and responds after the last result.
class result_collector {
 public:
  result_collector(std::size_t count, responder respond)
      : results_(count), missing_(count), respond_(std::move(respond)) {}

  void set(std::size_t position, result<std::string> outcome) {
    results_[position] = std::move(outcome);
    --missing_;
    if (missing_ > 0) return;
    respond_(serialize<BackupReply>([this](auto reply) {
      auto listed = reply.initResults(static_cast<unsigned>(results_.size()));
      for (unsigned i = 0; i < listed.size(); ++i) fill(listed[i], *results_[i]);
    }));
  }

 private:
  static void fill(BackupReply::Result::Builder out, const result<std::string>& outcome) {
    if (outcome) {
      out.setValue(data_of(*outcome));
      return;
    }
    out.setError(outcome.error().text);
    out.setIsTemporary(outcome.error().code == errc::unreachable);
    out.setIsFrozen(outcome.error().code == errc::frozen);
  }

  std::vector<std::optional<result<std::string>>> results_;
  std::size_t missing_;
  responder respond_;
};

/// A snapshot that a replica keeps unchanged until the command has read it.
struct pinned_snapshot {
  partition_ref partition;
  std::shared_ptr<snapshot_export> snapshot;
};

/// The state of the command that has reserved this node.
struct reservation {
  std::uint64_t attempt_id = 0;
  time_point last_used{};
  std::shared_ptr<export_budget> budget = std::make_shared<export_budget>();
  std::map<std::string, pinned_snapshot> pins = {};  ///< Keyed by partition_ref::name().
  std::uint64_t read_count = 0;     ///< The number of the next `read` that the command may send.
  std::string staged_records = {};  ///< The parts of a write that have arrived so far.
  std::map<std::string, std::string> limit_cursors = {};  ///< Where `extendLimits` continues.
};

/// The reply to one `read` while the agent collects chunks.
struct pending_read {
  std::uint64_t attempt_id = 0;
  responder respond;
  time_point started{};
  struct chunk {
    partition_ref partition;
    std::string bytes;
    bool has_keys = false;  ///< If false, `bytes` are records.
    std::optional<std::string> key_with_siblings = {};
  };
  std::vector<chunk> chunks = {};
  std::size_t bytes = 0;
};

std::string empty_reply() {
  return serialize<BackupReply>([](auto) {});
}

std::string error_reply(const std::string& text) {
  return serialize<BackupReply>([&](auto reply) { reply.setError(text); });
}

/// Converts a request's outcome to a step's error, whose code tells the command whether to retry.
failure failure_of(const call_outcome& outcome) {
  using message::Reason;
  if (outcome.reason == Reason::FROZEN) return {errc::frozen, outcome.text};
  // Temporary, because a node frees the buffers of the previous writes after a moment.
  if (outcome.reason == Reason::OUT_OF_MEMORY)
    return {errc::unreachable,
            "a node has reached its memory limit; restart the nodes with a higher memory_max"};
  const bool is_permanent =
      outcome.kind == outcome_kind::rejected &&
      (is_handler_rejection(outcome.reason) || outcome.reason == Reason::MALFORMED ||
       outcome.reason == Reason::UNKNOWN_TYPE || outcome.reason == Reason::UNKNOWN_FIELD ||
       outcome.reason == Reason::DISK_FULL || outcome.reason == Reason::INTERNAL_ERROR);
  return {is_permanent ? errc::invalid_input : errc::unreachable, outcome.text};
}

class backup_agent final : public node_actor {
 public:
  backup_agent(caf::actor_config& actor_config, node_ptr context,
               std::shared_ptr<const cluster_config> config,
               std::shared_ptr<const schema_catalog> versions)
      : node_actor(actor_config, std::move(context)),
        config_(std::move(config)),
        versions_(std::move(versions)) {}

  const char* name() const override { return "backup agent"; }

  caf::behavior make_behavior() override {
    register_as(agent_key());
    return serve(dispatch_table{}, {[this](const backup_call& call) { on_call(call); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    reserved_.reset();
  }

 private:
  void on_call(const backup_call& call) {
    capnp::FlatArrayMessageReader reader{as_words(call.request)};
    const auto request = reader.getRoot<BackupRequest>();
    const bool is_reserved = touch_reservation(request.getAttemptId());

    // These steps come before the reservation.
    using step = BackupRequest::Step;
    switch (request.getStep()) {
      case step::DESCRIBE: return call.respond(describe());
      case step::DESCRIBE_SCHEMAS: return call.respond(describe_schemas());
      case step::OPEN: return call.respond(open(request.getAttemptId()));
      default: break;
    }

    // All other steps need the reservation. They use the snapshots or the staged records of this
    // attempt, or must not run at the same time as the steps of another command.
    if (!is_reserved) return call.respond(lost_reservation_reply());
    switch (request.getStep()) {
      case step::READ: return start_read(request, call.respond);
      case step::ADOPT_SCHEMAS: return adopt_schemas(request, call.respond);
      case step::HOLD:
      case step::RELEASE:
      case step::FREEZE_WORK:
      case step::UNFREEZE_WORK: return change_hold(request, call.respond);
      case step::FIND_SINGLETON: return find_singleton(node().view(), /*position=*/0, call.respond);
      case step::CLOSE: reserved_.reset(); return call.respond(empty_reply());
      default: return run_in_partitions(request, call.respond);
    }
  }

  std::string describe() const {
    const auto& services = node().entity_host->services();
    return serialize<BackupReply>([&](auto reply) {
      reply.setWriteBytesMax(node().entity_host->batch_bytes());
      describe_hold(*node().view(), reply.initHold());
      auto listed = reply.initServices(static_cast<unsigned>(services.size()));
      for (unsigned i = 0; i < listed.size(); ++i) describe(services[i], listed[i]);
    });
  }

  void describe(const entities::hosted_service& owner, BackupReply::Service::Builder out) const {
    // Find the partitions that this node stores. A retiring replica may still have writes that no
    // other replica has.
    const auto view = node().view();
    std::vector<std::uint32_t> local;
    std::vector<std::uint64_t> versions;
    std::vector<std::uint32_t> retiring;
    for (std::uint32_t i = 0; i < owner.partitions; ++i) {
      const auto* assigned = view->find_assignment(owner.name(), i);
      if (assigned == nullptr || assigned->has_replica(node().id)) {
        local.push_back(i);
        versions.push_back(assigned ? assigned->version : 0);
      } else if (std::ranges::count(assigned->retiring, node().id) > 0) {
        retiring.push_back(i);
      }
    }

    const auto replicas = static_cast<std::uint32_t>(view->replicas_of(owner.name(), 0).size());
    const auto level = settings_of(*config_, owner.name()).acknowledge;
    out.setName(owner.name());
    out.setPartitions(owner.partitions);
    out.setIsMultiWriter(owner.is_multi_writer);
    out.setHasEntities(owner.has_entities());
    out.setLocalPartitions(kj::ArrayPtr<const std::uint32_t>{local.data(), local.size()});
    out.setLocalVersions(kj::ArrayPtr<const std::uint64_t>{versions.data(), versions.size()});
    out.setRetiringPartitions(kj::ArrayPtr<const std::uint32_t>{retiring.data(), retiring.size()});
    out.setReplicas(replicas);
    // Report the smallest write quorum that an acknowledged write may have had. Even if the
    // service's default is `all`, a request may have chosen `quorum`.
    out.setWriteQuorum(level == acknowledgement::async ? 1 : replicas / 2 + 1);
  }

  // -- Schemas

  std::string describe_schemas() const {
    const auto view = node().view();
    return serialize<BackupReply>([&](auto reply) {
      auto out = reply.initSchemas();
      out.setViewVersion(view->is_provisional ? 0 : view->version);
      out.setCatalog(data_of(view->schemas.get()));
      out.setVersions(data_of(encode_catalog(*versions_)));
      out.setAcceptedChange(node().accepted_schema_change);
    });
  }

  /// Has the controller add a backup's schema catalog to the cluster view, once all parts of the
  /// catalog have arrived. Before it responds, waits briefly until all nodes have stored that view,
  /// so that they check their next start against it even if they reach no peer.
  void adopt_schemas(BackupRequest::Reader request, const responder& respond) {
    if (const auto staged = stage_records(request); !staged)
      return respond(error_reply(staged.error().text));
    const bool has_all_parts = reserved_->staged_records.size() >= request.getTotalBytes();
    if (!has_all_parts) return respond(empty_reply());

    const auto on_stored = [respond](const auto&) { respond(empty_reply()); };
    const auto update = std::exchange(reserved_->staged_records, {});
    send_cluster_command(
        node(), [&](auto command) { command.initAddSchemas().setCatalog(data_of(update)); },
        [registry = node().registry, respond, on_stored](const auto& reply) {
          const auto view = reply ? decode_view(text_of((*reply).getView())) : reply.error();
          if (!view) return respond(error_reply(view.error().text));
          post(registry->find(view_agent_key()), await_view{(*view).version, on_stored});
        });
  }

  // -- The hold

  std::vector<std::string> singleton_names() const {
    std::vector<std::string> names;
    for (const auto& each : node().entity_host->actors())
      if (each.is_singleton) names.push_back(each.name);
    return names;
  }

  void describe_hold(const cluster_view& view, BackupReply::Hold::Builder out) const {
    out.setProgramWork(entities::describe_work_to_hold(*node().entity_host));
    out.setIsCopy(view.hold.is_copy);
    out.setVersion(view.hold.version);
    out.setWork(view.hold.work);
    out.setSinceMillis(view.hold.since_ms);
    out.setUnusedEpoch(unused_epoch(view));
  }

  /// Fails if a restore has not set the hold, which the command of version 0.1.0 does not know.
  status require_hold() const {
    const auto work = entities::describe_work_to_hold(*node().entity_host);
    if (work.empty() || !node().view()->hold.work.empty()) return understudy::done{};
    return failure{errc::invalid_input, "the restored cluster would not hold " + work +
                                            "; run `restore` with the program of the nodes"};
  }

  /// Has the controller replace the hold, and waits briefly until all nodes have the new view.
  void change_hold(BackupRequest::Reader request, const responder& respond) {
    const auto next = next_hold(*node().view(), request, node().cluster_time_ms());
    const auto on_stored = [respond, version = next.version](const auto&) {
      respond(serialize<BackupReply>([&](auto reply) { reply.initHold().setVersion(version); }));
    };
    send_cluster_command(
        node(), [&](auto command) { write_hold(next, command.initSetHold()); },
        [registry = node().registry, respond, on_stored](const auto& reply) {
          const auto view = reply ? decode_view(text_of((*reply).getView())) : reply.error();
          if (!view) return respond(error_reply(view.error().text));
          post(registry->find(view_agent_key()), await_view{(*view).version, on_stored});
        });
  }

  /// Responds with the first singleton from `position` on that runs on this node, or is about to.
  /// `view` is the view from before the first question, so each singleton knows its hold.
  void find_singleton(const view_ptr& view, std::size_t position, const responder& respond) {
    const auto finish = [this, view, respond](const std::string& running) {
      respond(serialize<BackupReply>([&](auto reply) {
        describe_hold(*view, reply.initHold());
        reply.setSingleton(running);
      }));
    };
    const auto singletons = singleton_names();
    if (position == singletons.size()) return finish("");

    const auto& singleton = singletons[position];
    ask<message::StatusRequest, message::ServiceStatus>(
        {node().id, replica_key(singleton)}, node().timing.heartbeat_timeout, [](auto) {},
        [this, view, position, respond, finish, singleton](const auto& reply) {
          if (!reply)
            return respond(error_reply("the singleton " + singleton + " does not respond"));
          const auto role = (*reply).body.getRole();
          if (role == message::Role::ACTIVE || role == message::Role::CANDIDATE)
            return finish(singleton);
          find_singleton(view, position + 1, respond);
        });
  }

  void extend_limits(BackupRequest::Reader request, const partition_ref& partition,
                     const step_callback& on_result) {
    const auto fill = [&](message::OutboxRequest::Builder out) {
      auto extension = out.initExtendLimits();
      extension.setSinceMillis(request.getSinceMillis());
      extension.setCursor(data_of(reserved_->limit_cursors[partition.name()]));
    };
    submit<message::OutboxRequest>(
        partition, /*read_only=*/false, fill,
        [this, partition, on_result,
         attempt_id = request.getAttemptId()](const call_outcome& outcome) {
          if (outcome.kind != outcome_kind::done) return on_result(failure_of(outcome));
          const std::string cursor{text_of(entities::outbox_reply(outcome.reply)->getCursor())};
          if (touch_reservation(attempt_id)) reserved_->limit_cursors[partition.name()] = cursor;
          on_result(cursor);
        });
  }

  // -- The reservation

  std::string open(std::uint64_t attempt_id) {
    if (!touch_reservation(attempt_id)) {
      // A command that was killed never closes its reservation, so silence ends it.
      if (reserved_ && now() < reserved_->last_used + reservation_takeover)
        return error_reply(
            "another backup or restore is running, or was killed less than 5 s ago; try again "
            "later");
      reserved_ = reservation{attempt_id, now()};
      expire_reservation(attempt_id);
    }
    return empty_reply();
  }

  /// Returns true if `attempt_id` has the reservation, and renews the reservation.
  bool touch_reservation(std::uint64_t attempt_id) {
    if (!reserved_ || reserved_->attempt_id != attempt_id) return false;
    reserved_->last_used = now();
    return true;
  }

  /// Ends the reservation after a long silence. Until then, checks again whenever it could be due.
  void expire_reservation(std::uint64_t attempt_id) {
    if (!reserved_ || reserved_->attempt_id != attempt_id) return;
    const auto remaining = reserved_->last_used + reservation_timeout - now();
    if (remaining <= 0s)
      reserved_.reset();
    else
      after(remaining, [this, attempt_id] { expire_reservation(attempt_id); });
  }

  static std::string lost_reservation_reply() {
    return error_reply(
        "the node has restarted, or has ended this attempt after a long silence; run the command "
        "again");
  }

  // -- Steps in partitions

  void run_in_partitions(BackupRequest::Reader request, const responder& respond) {
    const auto listed = request.getPartitions();
    // The agent stages the records of only one partition at a time.
    const bool is_write = request.getStep() == BackupRequest::Step::WRITE;
    const bool has_valid_count = is_write ? listed.size() == 1 : listed.size() > 0;
    if (!has_valid_count)
      return respond(error_reply("the request has a wrong number of partitions"));

    // The partitions work concurrently, and the collector responds after the last of them.
    const auto collector = std::make_shared<result_collector>(listed.size(), respond);
    for (unsigned i = 0; i < listed.size(); ++i) {
      const step_callback on_result = [collector, i](result<std::string> outcome) {
        collector->set(i, std::move(outcome));
      };
      const auto* owner = node().entity_host->find_service(listed[i].getService().cStr());
      if (owner == nullptr || listed[i].getIndex() >= owner->partitions)
        on_result(failure{errc::not_found, "this node has no such replicated partition"});
      else
        run_step(request, {owner, listed[i].getIndex()},
                 std::string{text_of(listed[i].getPosition())}, on_result);
    }
  }

  void run_step(BackupRequest::Reader request, const partition_ref& partition,
                const std::string& position, const step_callback& on_result) {
    using step = BackupRequest::Step;
    switch (request.getStep()) {
      case step::LOCATE: return locate(partition, on_result);
      case step::CATCH_UP: return catch_up(partition, position, nullptr, on_result);
      case step::PIN:
      case step::PIN_KEYS: return pin(request.getStep(), partition, position, on_result);
      case step::PAUSE:
      case step::RESUME: return pause_or_resume(request, partition, on_result);
      case step::EXTEND_LIMITS: return extend_limits(request, partition, on_result);
      case step::WRITE_KEYS: return write_keys(request, partition, on_result);
      case step::BEGIN:
        if (const auto held = require_hold(); !held) return on_result(held.error());
        return run_import_step(request, partition, on_result);
      case step::WRITE:
        // Only the last part of a write reaches the partition.
        if (const auto staged = stage_records(request); !staged) return on_result(staged.error());
        if (reserved_->staged_records.size() < request.getTotalBytes())
          return on_result(std::string{});
        [[fallthrough]];
      case step::INSPECT:
      case step::SEAL:
      case step::FREEZE:
      case step::UNFREEZE:
      case step::FINISH: return run_import_step(request, partition, on_result);
      default:
        on_result(
            failure{errc::invalid_input, "this node does not know the step; upgrade the node"});
    }
  }

  /// Runs `step` in the local replica, and then `on_result` in this actor.
  void in_replica(const partition_ref& partition, export_operation step, step_callback on_result) {
    // The completion runs in the replica's actor, so it passes the result back as a task.
    const auto completion = std::make_shared<snapshot_completion>(
        [agent = address(), on_result = std::move(on_result)](result<std::string> outcome) {
          post(caf::actor_cast<caf::actor>(agent),
               task{[on_result, owned = std::move(outcome)]() mutable {
                 on_result(std::move(owned));
               }});
        });
    post(node().registry->find(replica_key(partition.owner->name(), partition.id())),
         export_snapshot{std::move(step), completion});
  }

  /// Submits a built-in request, which waits for a quorum whatever the service's setting is.
  template <class Request, class Fill>
  void submit(const partition_ref& partition, bool read_only, Fill fill, outcome_handler on_outcome,
              submit_options options = {}) {
    options.acknowledge = acknowledgement::quorum;
    options.read_only = read_only;
    constexpr unsigned first_segment_words = 64;
    auto body = std::make_shared<capnp::MallocMessageBuilder>(first_segment_words);
    auto request = body->initRoot<Request>();
    request.setPartition(partition.index);
    fill(request);
    gateways_.submit(partition.owner->name(),
                     {capnp::typeId<Request>(), std::move(body), std::move(on_outcome), options});
  }

  // -- Backup

  /// Returns a position that a replica must reach in order to have the acknowledged writes.
  ///
  /// With one leader, a linearizable read finds a log index that covers all acknowledged writes.
  /// With several writers, no replica knows all writes. The result is then only the position of the
  /// local replica, and the command has to ask several replicas.
  void locate(const partition_ref& partition, const step_callback& on_result) {
    if (partition.owner->is_multi_writer)
      return in_replica(
          partition, [](change_feed&, const replica_position& at) { return at.encode(); },
          on_result);
    submit<ImportRecords>(
        partition, /*read_only=*/true, [](auto request) { request.setInspect(); },
        [partition, on_result](const call_outcome& outcome) {
          if (outcome.kind != outcome_kind::done) return on_result(failure_of(outcome));
          // With several partitions, the client has tagged the index with its partition.
          const bool is_token = !partition.id().is_sole();
          on_result(
              replica_position{is_token ? index_of_token(outcome.index) : outcome.index}.encode());
        });
  }

  /// Starts a snapshot of the local replica once that has reached `position`, and keeps the
  /// snapshot for the reads.
  void pin(BackupRequest::Step action, const partition_ref& partition, const std::string& position,
           const step_callback& on_result) {
    if (reserved_->read_count > 0)
      return on_result(failure{errc::invalid_input, "the snapshots are already being read"});

    // The replica must not move away while its snapshot is in use.
    const auto snapshot =
        std::make_shared<snapshot_export>(reserved_->budget, node().ports.random->next());
    if (action == BackupRequest::Step::PIN_KEYS) snapshot->skip_records();
    reserved_->pins.erase(partition.name());
    post(node().registry->find(partition_manager_key()),
         hold_replica{partition.owner->name(), partition.index, snapshot});

    // Keep the snapshot only if the attempt still has the reservation by then.
    catch_up(partition, position, snapshot,
             [this, partition, snapshot, on_result,
              attempt_id = reserved_->attempt_id](result<std::string> outcome) {
               if (outcome && touch_reservation(attempt_id))
                 reserved_->pins[partition.name()] = {partition, snapshot};
               on_result(std::move(outcome));
             });
  }

  /// Waits until the local replica has reached `position`. Starts `snapshot`, unless it is null.
  void catch_up(const partition_ref& partition, const std::string& position,
                const std::shared_ptr<snapshot_export>& snapshot, const step_callback& on_result) {
    const auto required = replica_position::decode(position);
    if (!required) return on_result(failure{errc::invalid_input, "the position is malformed"});

    // The check and the start of the snapshot are one step of the replica, so nothing comes between
    // them.
    const auto step = [required, snapshot](change_feed& feed,
                                           const replica_position& at) -> result<std::string> {
      if (feed.is_suspended() || !at.covers(*required))
        return failure{errc::overloaded, "the replica lags behind the other replicas"};
      if (snapshot) feed.start_export(snapshot);
      return at.encode();
    };
    poll_replica(partition, step, now() + node().timing.request_timeout, on_result);
  }

  /// Repeats `step` while the step fails with `overloaded`, at most until `deadline`.
  void poll_replica(const partition_ref& partition, const export_operation& step,
                    time_point deadline, const step_callback& on_result) {
    const auto again = [this, partition, step, deadline, on_result] {
      poll_replica(partition, step, deadline, on_result);
    };
    in_replica(partition, step, [this, again, deadline, on_result](result<std::string> outcome) {
      const bool is_lagging = !outcome && outcome.error().code == errc::overloaded;
      if (!is_lagging)
        on_result(std::move(outcome));
      else if (now() >= deadline)
        on_result(failure{errc::unreachable, outcome.error().text});
      else
        after(catch_up_poll_interval, again);
    });
  }

  void pause_or_resume(BackupRequest::Reader request, const partition_ref& partition,
                       const step_callback& on_result) {
    const auto fill = [&](message::OutboxRequest::Builder out) {
      if (request.getStep() == BackupRequest::Step::RESUME) {
        out.setResumeDelivery(request.getAttemptId());
        return;
      }
      // The pause expires by itself, so that a killed command does not stop the messages for good.
      auto pause = out.initPauseDelivery();
      pause.setBackupId(request.getAttemptId());
      pause.setMillis(static_cast<std::uint32_t>(entities::delivery_pause_timeouts *
                                                 node().timing.request_timeout / 1ms));
    };
    submit<message::OutboxRequest>(
        partition, /*read_only=*/false, fill, [on_result](const call_outcome& outcome) {
          if (outcome.kind != outcome_kind::done) return on_result(failure_of(outcome));

          // If messages have flowed meanwhile, the snapshots may not form a consistent cut.
          const entities::outbox_reply reply{outcome.reply};
          if (reply->getPauseEndedEarly())
            return on_result(failure{errc::unreachable, "the pause of the messages has expired"});
          on_result(std::string{});
        });
  }

  /// Starts a reply with the next chunks of the snapshots. Reading consumes the chunks, so a
  /// repeated or reordered request cannot be served, and is an error.
  void start_read(BackupRequest::Reader request, const responder& respond) {
    if (request.getOffset() != reserved_->read_count)
      return respond(error_reply("a part of the snapshot was lost; run the command again"));
    ++reserved_->read_count;
    continue_read(
        std::make_shared<pending_read>(pending_read{request.getAttemptId(), respond, now()}));
  }

  /// Adds chunks to `read`, one at a time, until the reply is full or all snapshots are complete.
  ///
  /// A snapshot holds memory for the old values of the records that change before they are read.
  /// Reading frees that memory, so the snapshot that holds the most goes first.
  void continue_read(const std::shared_ptr<pending_read>& read) {
    if (!touch_reservation(read->attempt_id)) return read->respond(lost_reservation_reply());
    auto& pins = reserved_->pins;
    std::erase_if(pins, [](const auto& each) {
      return each.second.snapshot->is_complete() && !each.second.snapshot->next_keys;
    });
    if (pins.empty() || read->bytes >= read_reply_bytes) return finish_read(*read, pins.empty());

    const auto memory_of = [](const auto& each) { return each.second.snapshot->charged_bytes(); };
    const auto next = std::ranges::max_element(pins, {}, memory_of)->second;
    const bool has_keys = next.snapshot->is_complete();  // The keys follow the records.
    in_replica(
        next.partition,
        [next, has_keys](change_feed& feed, const replica_position&) {
          return has_keys ? feed.read_exported_keys(*next.snapshot)
                          : feed.read_export(*next.snapshot);
        },
        [this, read, has_keys, next](result<std::string> chunk) {
          if (!chunk)
            return read->respond(error_reply(next.partition.name() + ": " + chunk.error().text));
          // The overhead also bounds the number of empty chunks in one reply.
          constexpr std::size_t chunk_overhead_bytes = 1024;
          read->bytes += chunk->size() + chunk_overhead_bytes;
          read->chunks.push_back(
              {next.partition, std::move(*chunk), has_keys, next.snapshot->key_with_siblings});
          continue_read(read);
        });
  }

  /// Returns how long the command should rest before its next read.
  ///
  /// A rest of three times the length of this read leaves most of the node's time to the clients,
  /// and grows on a busy node. If the snapshots hold more than a quarter of their memory budget,
  /// there is no rest, because only reads free that memory.
  duration rest_after(const pending_read& read) const {
    const auto& budget = *reserved_->budget;
    if (budget.bytes > budget.bytes_max / 4) return 0ms;
    return std::min<duration>(3 * (now() - read.started), read_rest_max);
  }

  void finish_read(const pending_read& read, bool is_complete) const {
    capnp::MallocMessageBuilder arena{static_cast<unsigned>(read.bytes / sizeof(capnp::word) + 16)};
    auto reply = arena.initRoot<BackupReply>();
    reply.setIsComplete(is_complete);
    reply.setRestMillis(static_cast<std::uint16_t>(rest_after(read) / 1ms));
    auto listed = reply.initRecords(static_cast<unsigned>(read.chunks.size()));
    for (unsigned i = 0; i < listed.size(); ++i) {
      const auto& [partition, bytes, has_keys, key_with_siblings] = read.chunks[i];
      if (key_with_siblings) listed[i].setKeyWithSiblings(data_of(*key_with_siblings));
      listed[i].setService(partition.owner->name());
      listed[i].setPartition(partition.index);
      if (has_keys)
        listed[i].setKeys(data_of(bytes));
      else
        listed[i].setEncoded(data_of(bytes));
    }
    read.respond(to_bytes(arena));
  }

  // -- Restore

  /// Appends one part of a write. A large record needs several requests, because HTTP bodies are
  /// limited.
  status stage_records(BackupRequest::Reader request) {
    auto& staged = reserved_->staged_records;
    if (request.getOffset() == 0) staged.clear();
    if (request.getTotalBytes() > config_->link.max_frame / 2)
      return failure{errc::invalid_input, "a record of " + std::to_string(request.getTotalBytes()) +
                                              " bytes is too large; the limit is " +
                                              std::to_string(config_->link.max_frame / 2)};

    // Each part must continue where the previous one has ended.
    if (request.getOffset() != staged.size() ||
        staged.size() + request.getBytes().size() > request.getTotalBytes())
      return failure{errc::unreachable, "a part of the records was lost"};
    staged.append(text_of(request.getBytes()));
    return understudy::done{};
  }

  /// Imports idempotency keys, each by a request of its own, and reports the first error.
  void write_keys(BackupRequest::Reader request, const partition_ref& partition,
                  const step_callback& on_result) {
    const std::string aligned{text_of(request.getBytes())};
    if (!is_well_formed(capnp::Schema::from<message::SavedKeys>(), as_words(aligned)))
      return on_result(failure{errc::invalid_input, "the idempotency keys are malformed"});
    const entities::stored_record<message::SavedKeys> saved{aligned};

    std::vector<std::pair<message::SavedKey::Reader, std::uint64_t>> keys;
    for (const auto each : saved->getKeys()) {
      if (!request.getKeepsExpiredKeys() && each.getExpiresMillis() < node().cluster_time_ms())
        continue;
      keys.emplace_back(each, each.getKey());
      // Several writers compare all bits, so they need the key with both values of a lost bit.
      if (each.getLacksTopBit() && partition.owner->is_multi_writer)
        keys.emplace_back(each, each.getKey() ^ (std::uint64_t{1} << 63));
    }
    if (keys.empty()) return on_result(std::string{});

    struct progress {
      std::size_t missing;
      result<std::string> outcome = std::string{};
    };
    const auto shared = std::make_shared<progress>(progress{keys.size()});
    const auto on_outcome = [shared, on_result](const call_outcome& outcome) {
      // FORGOTTEN answers a repeated import of a key that has no reply.
      const bool is_stored =
          outcome.kind == outcome_kind::done || outcome.reason == message::Reason::FORGOTTEN;
      if (!is_stored && shared->outcome) shared->outcome = failure_of(outcome);
      --shared->missing;
      if (shared->missing == 0) on_result(shared->outcome);
    };
    for (const auto& each : keys) {
      const auto fill = [&](ImportRecords::Builder out) {
        out.setAttemptId(request.getAttemptId());
        out.setRememberKey(each.first);
        out.getRememberKey().setKey(each.second);
      };
      submit_options options{.idempotency_key = each.second};
      if (!partition.owner->is_multi_writer)
        options.temporary_key_seconds = each.first.getTemporarySeconds();
      submit<ImportRecords>(partition, /*read_only=*/false, fill, on_outcome, options);
    }
  }

  void run_import_step(BackupRequest::Reader request, const partition_ref& partition,
                       const step_callback& on_result) {
    using step = BackupRequest::Step;
    const auto fill = [&](ImportRecords::Builder out) {
      out.setAttemptId(request.getAttemptId());
      out.setBackupId(request.getBackupId());
      switch (request.getStep()) {
        case step::BEGIN: return out.setBegin();
        case step::WRITE:
          return out.setWrite(data_of(std::exchange(reserved_->staged_records, {})));
        case step::SEAL: return out.setSeal();
        case step::FINISH: return out.setFinish();
        case step::FREEZE: return out.setFreeze();
        case step::UNFREEZE: return out.setUnfreeze();
        default: return out.setInspect();
      }
    };
    submit<ImportRecords>(partition, /*read_only=*/request.getStep() == step::INSPECT, fill,
                          [on_result](call_outcome outcome) {
                            if (outcome.kind != outcome_kind::done)
                              return on_result(failure_of(outcome));
                            on_result(std::move(outcome.reply));
                          });
  }

  std::shared_ptr<const cluster_config> config_;
  std::shared_ptr<const schema_catalog> versions_;  ///< The program versions that this node knows.
  gateway_client gateways_{*this};
  std::optional<reservation> reserved_;
};

}  // namespace

actor_key agent_key() {
  return actor_key_of("backup agent");
}

caf::actor spawn_agent(caf::actor_system& system, const node_ptr& node,
                       std::shared_ptr<const cluster_config> config,
                       std::shared_ptr<const schema_catalog> versions) {
  return system.spawn<backup_agent>(node, std::move(config), std::move(versions));
}

}  // namespace understudy::backup
