#pragma once
/// The directory of one running node's receivers (entity types, effects and plain actors), with the
/// state that the node's handlers, relays and watch hub share. `node_context::entity_host` holds
/// this object. The directory is immutable, and the shared state is thread-safe.

#include <understudy/commit_hook.hpp>
#include <understudy/service.hpp>

#include "actors/entity/dispatch_environment.hpp"
#include "actors/entity/work/work_index.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/node/cluster/backlog_table.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy {
class tracer;
struct node_context;
}  // namespace understudy

namespace understudy::entities {

/// A service of the program with the settings that entities need.
struct hosted_service {
  hosted_service(service spec, std::uint32_t partition_count, bool multi_writer,
                 acknowledgement configured = acknowledgement::quorum)
      : definition(std::move(spec)),
        partitions(partition_count),
        is_multi_writer(multi_writer),
        acknowledge(configured),
        index(partition_count, definition.kinds(), definition.receivers(),
              detail::service_access::reply_retention(definition).count()) {}

  const service definition;
  const std::uint32_t partitions;
  const bool is_multi_writer;         ///< True with leader-leader and leaderless replication.
  const acknowledgement acknowledge;  ///< The level of a write that names no level.
  /// True if the service has parallel entities, and a pattern that runs them on several threads.
  const bool is_parallel =
      !is_multi_writer &&
      std::ranges::any_of(definition.receivers(), &detail::receiver_info::is_parallel);
  /// The name under which the function of service::partition_by() runs. Null if it never runs.
  const char* const partition_by_label =
      partitions > 1 && detail::service_access::partition_key(definition) != nullptr
          ? intern_handler_label("partition_by of " + definition.name())
          : nullptr;
  mutable work_index index;
  /// True while a wake-up is on its way to the service's relay.
  mutable std::atomic<bool> is_relay_waking{false};
  /// True while any entity of the service has a watcher on this node.
  mutable std::atomic<bool> is_watched{false};

  const std::string& name() const { return definition.name(); }
  bool has_entities() const;
  /// Returns the entity type or effect `receiver`, or null.
  const detail::receiver_info* find(std::string_view receiver) const;
  /// Returns the partition that stores the entity `key` of the type `entity`.
  std::uint32_t partition_of_entity(std::string_view entity, std::string_view key) const;
};

/// Returns the stored key of the entity `key` of the type `entity`.
std::string stored_entity_key(std::string_view entity, std::string_view key);

struct located_receiver {
  const detail::receiver_info* info = nullptr;
  const hosted_service* service = nullptr;  ///< Null for a plain actor.
};

/// What a node's handlers report to the operator. Only the event loop accesses this state.
struct handler_reports {
  /// The counters of understudy_handled_total, by type and outcome.
  std::map<std::pair<work_type, std::string_view>, metrics::counter> counters;
  /// The reports that wait for the commit of their request, by log_token::number.
  std::multimap<std::uint64_t, work_report> waiting;
  std::size_t waiting_bytes = 0;
  std::uint64_t last_token = 0;
  /// The reasons of dispatch_environment::postpone(), by work_id.
  std::map<std::uint64_t, const char*> postponed;
  time_point postponed_until;
};

class entity_host {
 public:
  struct service_settings {
    service definition;
    std::uint32_t partitions = 1;
    bool is_multi_writer = false;
    acknowledgement acknowledge = acknowledgement::quorum;
  };
  struct settings {
    std::vector<service_settings> services;
    std::vector<detail::receiver_info> actors = {};
    std::string node_name = {};
    std::uint64_t incarnation = 0;             ///< See node_context::incarnation.
    std::size_t frame_bytes = 64u << 20;       ///< The maximum size of a frame between nodes.
    std::size_t request_bytes = 40u << 20;     ///< See request_limits::bytes_max.
    std::uint64_t backlog_share = UINT64_MAX;  ///< See entities::backlog_share().
    std::shared_ptr<understudy::tracer> tracer = {};
    const node_context* node = nullptr;  ///< The node that owns this object.
    commit_hook observe_commit = {};     ///< See commit_observer().
  };

  explicit entity_host(settings from);

  /// Returns the receiver whose class has the mangled name `class_id`.
  /// @throws rejected if the program has not registered the class.
  located_receiver locate(std::string_view class_id) const;
  /// Returns the service `name`, or null.
  const hosted_service* find_service(std::string_view name) const;
  /// Returns the plain actor `name`, or null.
  const detail::receiver_info* find_actor(std::string_view name) const;
  /// Returns the receiver of stored work, or null: an entity type or an effect of the service, or
  /// else a plain actor.
  const detail::receiver_info* find_receiver(receiver_name address) const;
  const std::vector<detail::receiver_info>& actors() const { return actors_; }
  const std::deque<hosted_service>& services() const { return services_; }
  /// Returns the handler that knows the message type of `work`, or null. An answer that only a step
  /// awaits has no handler of its own, so this is then any handler of the message.
  const detail::handler_info* find_handler(const work_type& work) const;
  /// Returns the name of the message type of `work`, or `@0x` and its id if it has no handler.
  std::string type_name(const work_type& work) const;

  /// Returns the id under which this node's replica of `partition` numbers its messages. See
  /// channel_name::writer. The id changes with each reset of the replica, because a restarted
  /// replica may have lost entries whose numbers other replicas have seen.
  std::uint64_t writer_of(const hosted_service& owner, std::uint32_t partition) const;
  const std::string& node_name() const { return node_name_; }
  std::uint64_t incarnation() const { return incarnation_; }
  /// Counts on from the incarnation, which is random. Thread-safe.
  std::uint64_t draw_nonce() const { return incarnation_ + ++nonce_count_; }

  /// Returns the maximum size of a message, and of the reply in an answer.
  std::size_t message_bytes_max() const;
  /// Returns the maximum size of all changes that the handler of one message may make. The rest of
  /// the request's limit is for the earlier messages of the batch, and for the answer.
  std::size_t handler_bytes_max() const { return request_bytes_ / 5 * 2; }
  /// Returns the size at which a batch of messages, or of their changes, is full.
  std::size_t batch_bytes() const { return message_bytes_max(); }

  /// Returns the memory that the backlogs of all services may take.
  std::uint64_t backlog_share() const { return backlog_share_; }
  /// Lowers the share to that of the smallest node, because every replica stores the backlogs. Only
  /// for the event loop.
  void fit_backlog_share();
  /// Returns the memory that the backlogs take. `destination` and `entity` belong to `owner`; see
  /// backlog_ledger::usage().
  backlog_usage usage_of_backlog(const hosted_service& owner, std::string_view destination,
                                 std::string_view entity) const;
  /// Returns this node's part of the backlog_table.
  backlog_table::node_report report_backlogs() const;

  handler_reports& reports() const { return reports_; }
  /// Returns the innermost speculation of the event loop, or null.
  speculation*& current_speculation() const { return speculation_; }
  /// Returns the moving average of the run time of the handler `label`. Only for the event loop.
  duration handler_time(std::string_view label) const { return handler_times_[label]; }
  void record_handler_time(std::string_view label, duration length) const {
    handler_times_[label] += (length - handler_time(label)) / 4;
  }
  /// Returns the time until which the relays of a stopping node wait for their running effects. The
  /// relays stop one after another, and share this deadline. Is time_point{} unless a relay stops.
  std::atomic<time_point>& effects_deadline() const { return effects_deadline_; }

  /// Returns the framework's own hook for the commits of `service`, or null if it needs none.
  commit_hook commit_observer(std::string_view service) const;
  /// Returns the tracer, or null if tracing is off.
  understudy::tracer* tracer() const { return tracer_.get(); }
  /// Returns the node. Only the node's actors may call this function, because the thread of an
  /// effect can outlive the node.
  const node_context& node() const { return *node_; }

 private:
  bool leads_part_of_backlog(const hosted_service& owner) const;

  std::deque<hosted_service> services_;
  std::vector<detail::receiver_info> actors_;
  std::map<std::string, located_receiver, std::less<>> by_class_;
  std::string node_name_;
  std::uint64_t incarnation_;
  mutable std::atomic<std::uint64_t> nonce_count_{0};
  std::size_t frame_bytes_;
  std::size_t request_bytes_;
  std::uint64_t own_backlog_share_;
  std::atomic<std::uint64_t> backlog_share_{own_backlog_share_};
  std::shared_ptr<understudy::tracer> tracer_;
  const node_context* node_;
  commit_hook observe_commit_;
  mutable handler_reports reports_;
  mutable speculation* speculation_ = nullptr;
  mutable std::map<std::string_view, duration> handler_times_;
  mutable std::atomic<time_point> effects_deadline_{};
};

}  // namespace understudy::entities
