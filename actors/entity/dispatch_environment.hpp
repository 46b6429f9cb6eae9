#pragma once
/// What the dispatcher needs to know about the program and the node on which it runs. A node
/// implements this interface (node_environment.hpp), and so does understudy::alone. Unit tests
/// therefore run the same code for timers, open requests, tables and steps as a cluster.

#include "actors/entity/work/work_tally.hpp"
#include "runtime/core/calls/invocation.hpp"
#include "runtime/node/crashes/pause_rules.hpp"
#include "runtime/node/telemetry/trace_context.hpp"
#include "runtime/service/execute.hpp"

#include <kj/function.h>

#include <variant>

namespace understudy {
class tracer;
}

namespace understudy::entities {

class speculation;

/// The defaults follow from the default of `link.max_frame`.
struct dispatch_limits {
  /// For a message, a late reply and a row. Also the size at which a batch is full.
  std::size_t message_bytes = 1u << 20;
  std::size_t handler_bytes = 16u << 20;  ///< For all changes of one handler.
  std::size_t outbox_bytes = SIZE_MAX;    ///< See service::outbox_limit().
  std::int64_t reply_retention_ms = 86'400'000;
};

struct receiver_name {
  std::string_view service;
  std::string_view name;
};

/// Identifies the reports of one request on one node.
struct log_token {
  std::string_view node = {};
  std::uint64_t incarnation = 0;
  std::uint64_t number = 0;  ///< 0 until the request has a report.
};

/// One call of entity::log().
struct log_line {
  std::string entity;
  std::string key;
  std::string text;
  trace_context trace = {};
};

/// A step, an undo or an open request that has ended.
struct ended_work {
  enum class kind { step, undo, request, request_of_client };

  kind what;
  std::string entity;
  std::string name;          ///< Of the step, or of the request's type.
  std::string_view outcome;  ///< A string literal.
  std::int64_t start_ms = 0;
  std::int64_t end_ms = 0;
};

/// A client's request that an entity keeps open.
struct opened_request {
  std::string entity;
  std::string type;
};

/// Something that operators may learn only once the request that has caused it is committed.
using work_report = std::variant<log_line, span, ended_work, opened_request>;

class dispatch_environment {
 public:
  virtual const std::string& service_name() const = 0;
  virtual dispatch_limits limits() const = 0;
  /// Returns the entity type `name` of this service, or null.
  virtual const detail::receiver_info* find_entity(std::string_view name) const = 0;
  /// Returns the receiver of `message`. Throws std::logic_error if the program lacks its class.
  virtual receiver_name locate(const detail::outgoing_message& message) = 0;
  /// Returns the partition of an entity of any service, or nullopt if the service is unknown.
  virtual std::optional<std::uint32_t> partition_of(receiver_name entity,
                                                    std::string_view key) const = 0;

  /// See entity_host::writer_of().
  virtual std::uint64_t writer() const { return 0; }
  /// Returns the id by which receivers tell this process from earlier ones (inbox.hpp), or 0.
  virtual std::uint32_t process() const { return 0; }
  virtual bool is_multi_writer() const { return false; }
  /// See random_source::secret(). Any thread may call this function.
  virtual std::uint64_t draw_secret() const { return 0; }
  /// Returns a number that no cluster draws twice, or 0. Unlike a secret, it is cheap. Any thread
  /// may call this function.
  virtual std::uint64_t draw_nonce() const { return 0; }
  /// Returns the size of the messages that the partition has set aside.
  virtual std::uint64_t aside_bytes() const { return 0; }
  /// See work_index::backlog_bytes().
  virtual std::uint64_t backlog_bytes(const std::string&, bool /*is_effect*/) const { return 0; }
  /// Returns true if the entity with the owner_name() `entity` may add to the backlog for
  /// `destination`, both of `service`. See backlog_rules.hpp.
  virtual bool has_backlog_room(std::string_view /*service*/, std::string_view /*destination*/,
                                std::string_view /*entity*/) const {
    return true;
  }
  /// See backlog_table::is_entity_full().
  virtual bool is_reported_full(std::string_view /*service*/, const std::string& /*entity*/) const {
    return false;
  }
  /// See backlog_table::find_full_service_behind(). The message goes from `sender` in this service
  /// to `receiver` in `service`. Both are owner_name()s.
  virtual std::string find_full_service_behind(std::string_view /*sender*/,
                                               std::string_view /*service*/,
                                               std::string_view /*receiver*/) const {
    return {};
  }
  /// See flow_admission.
  virtual bool admits_request(const std::string& /*entity*/) const { return true; }
  virtual void count_opened_request(const std::string& /*entity*/) {}
  /// Returns false if no code of the program can be parked after a crash.
  virtual bool remembers_crashes() const { return false; }
  /// Returns why `work` is parked after a crash, or nullopt. See check_parked().
  virtual std::optional<std::string> reason_to_park(const running_work& /*work*/,
                                                    queue_position /*position*/) const {
    return std::nullopt;
  }
  virtual bool has_crashed_twice(const running_work& /*work*/) const { return false; }
  /// Remembers that `work` would drop a field of a newer version, or add to a full backlog. Only
  /// running its handler shows that. Returns false if this environment cannot let work wait.
  virtual bool postpone(work_id /*work*/, const std::string& /*reason*/) { return false; }
  /// Returns the reason that this process has given to postpone() for `work`, or nullopt.
  virtual std::optional<std::string> reason_of_postponed(work_id /*work*/) const {
    return std::nullopt;
  }
  /// Calls `run`, and attributes a crash or a stall to `work`.
  virtual void supervise(const running_work& /*work*/, kj::FunctionParam<void()> run) { run(); }
  /// Calls `handler`, and may record its run time under `label`.
  virtual void measure(const char* /*label*/, kj::FunctionParam<void()> handler) { handler(); }
  /// Returns true if each transaction checks invariants, as in tests.
  virtual bool checks_itself() const { return true; }
  /// Returns null if all handlers of this service run on the event loop.
  virtual entities::speculation* speculation() const { return nullptr; }
  /// Converts the current exception of `handler`, like rejection_from_handler(). `request` is null
  /// unless a client has sent it.
  virtual rejection explain_exception(const detail::handler_info& handler,
                                      capnp::AnyPointer::Reader request) = 0;
  /// Counts concluded work in the metrics. `outcome` is a string literal.
  virtual void count(work_kind, message::StoredMessage::Reader, std::string_view /*outcome*/) {}
  /// Returns null if tracing is off. No trace context is then stored or sent.
  virtual understudy::tracer* tracer() const { return nullptr; }
  /// Holds `report` until the commit of a log record with `token`. Sets the token if it is new,
  /// unless this environment needs no such record.
  virtual void report_after_commit(log_token& token, work_report report) = 0;

 protected:
  ~dispatch_environment() = default;
};

}  // namespace understudy::entities
