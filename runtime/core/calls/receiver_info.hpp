#pragma once
/// The run-time description of a receiver: an entity type, an effect or a plain actor. The
/// templates in handler_table.hpp derive the description from the user's class.

#include <understudy/error.hpp>

#include <capnp/schema.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy {
class actor;
template <class Value>
class coroutine;
struct ending;
struct principal;
}  // namespace understudy

namespace understudy::detail {

struct invocation;
struct service_access;

/// One `on()` member function of a receiver.
struct handler_info {
  capnp::StructSchema request;
  /// The schema of the reply. For an answer handler, the reply that the handler expects.
  capnp::StructSchema reply;
  bool is_answer = false;  ///< True if the handler receives the answers to messages of `request`.
  bool is_public = false;  ///< True if clients outside the cluster may send the request.
  /// Runs the handler. Propagates the handler's exceptions.
  std::function<void(invocation&)> run = {};
  bool is_read_only = false;
  /// The name in log messages, such as "Bid to auction of house". Valid until the process exits.
  const char* label = "";
  bool has_responder = false;  ///< True if the handler may reply later.
  bool is_coroutine = false;
  bool accepts_all_values = false;  ///< For a plain actor. See unknown_fields.hpp.
  /// Runs the entity's handler for the cancellation of such a request, or is null.
  std::function<void(invocation&)> on_cancelled = {};
  /// Runs the class's allow() for such a request. Null if the class does not declare allow().
  std::function<bool(invocation&, const principal&)> allow = {};
  /// The result of type(). Reading it from the schema would cost more than a small handler.
  std::uint64_t request_id = request.getProto().getId();

  std::uint64_t type() const { return request_id; }
  /// Returns the unqualified schema name of the request, such as "Bid".
  std::string name() const { return request.getShortDisplayName().cStr(); }
};

/// One table of an entity type.
struct table_info {
  std::string name;
  capnp::StructSchema row;
};

/// One named step of an entity type that derives from `steps`.
struct step_info {
  std::string name;
  std::string stored_name;  ///< The name in stored flows: the step's first name.
  std::function<void(invocation&)> run = {};
  std::function<void(invocation&)> undo = {};  ///< Null if the step needs no compensation.
  bool is_final = false;
  std::int64_t time_limit_ms = 0;  ///< See step::within(). 0 means none.
};

/// What the executable does with the entities of one state type. The sets are filled during static
/// initialization, and by state type because send() does not know the class of its caller.
struct state_usage {
  std::set<std::string> classes;  ///< The class ids with this state that any code adds or sends to.
  std::set<std::string> targets;  ///< The class ids to which the entities send.
  std::set<std::uint64_t> received;  ///< The type ids of the entities' timers and incoming sends.
  std::vector<capnp::StructSchema> timers;  ///< The types of the timers that the entities set.
  std::vector<capnp::StructSchema> rows;    ///< The row types of the tables that the entities use.
  /// The type of each message that the entities send to a plain actor, with that of its reply.
  std::vector<std::pair<capnp::StructSchema, capnp::StructSchema>> actor_messages;
  bool sends_in_order = false;  ///< True if a class in `targets` declares `in_order`.
};

/// The start() or the stop() of a plain actor. Exactly one of the members is set.
struct lifecycle_function {
  void (*run)(actor&) = nullptr;
  coroutine<void> (*make_coroutine)(actor&) = nullptr;
};

enum class receiver_kind : unsigned char { entity, effect, actor };

struct receiver_info {
  receiver_kind kind = receiver_kind::entity;
  std::string name;
  /// The mangled name of the C++ class, by which a `ref` finds the receiver.
  std::string class_id;
  std::vector<handler_info> handlers = {};
  capnp::StructSchema state = {};  ///< The schema of an entity's state.
  bool public_state = false;
  /// Set if an entity declares allow(): a `const` handler that only checks a read of the state.
  std::optional<handler_info> read_check = {};
  bool tolerates_repeats = false;
  bool is_parallel = false;   ///< See entity::parallel.
  bool is_in_order = false;   ///< See effect::in_order.
  bool is_singleton = false;  ///< True for a plain actor that runs on one node of the cluster.
  bool is_caf_actor = false;  ///< True for a plain actor that runs an ordinary CAF actor.
  /// True if the program contains a send() or timer() that involves this entity type.
  bool uses_messages = false;
  const state_usage* usage = nullptr;  ///< Set for an entity type.
  /// The maximum number of running attempts of an effect, or jobs of a plain actor, on one node.
  unsigned concurrency = 0;
  /// For a plain actor: how many sends one service may have open on a node. Set by each node.
  unsigned open_sends_max = 0;
  unsigned queued_jobs_max = 0;                   ///< See actor::queued_jobs_max.
  std::uint32_t open_requests_max = 0;            ///< The limit for one entity.
  std::set<std::uint64_t> idempotent_types = {};  ///< See actor::idempotent.
  std::vector<table_info> tables = {};
  std::vector<step_info> steps = {};
  /// Calls the entity's `finished()`.
  std::function<void(invocation&, const ending&)> finish_steps = {};
  lifecycle_function start = {};  ///< Set for a plain actor.
  lifecycle_function stop = {};   ///< Set for a plain actor.

  /// Returns the handler for messages, or for the answers to messages, with the Cap'n Proto type id
  /// `type`. Returns null if there is no such handler.
  const handler_info* find(std::uint64_t type, bool is_answer = false) const;
  /// Returns the handler of the public request with the unqualified name `request`, or null.
  const handler_info* find_public(std::string_view request) const;
  /// Returns the step with `stored_name`, or null.
  const step_info* find_step(std::string_view stored_name) const;
};

/// Throws `forbidden` unless the allow() of `handler`, which must have one, admits `caller`.
void require_access(const handler_info& handler, invocation& run, const principal& caller);

/// Returns the readable name of the class with the mangled name `class_id`.
std::string class_name(std::string_view class_id);

/// Returns the error for a call that addresses the plain actor `name` as a service, or that names
/// a node for a singleton.
std::string actor_address_error(const std::string& name, std::string_view class_id,
                                bool is_singleton);

/// Checks the names of the tables and steps of `receiver`, like validate_receivers().
status validate_parts(const receiver_info& receiver);
/// Checks the names of `receivers`, and of their public requests, tables and steps.
/// @returns the first problem.
status validate_receivers(const std::vector<receiver_info>& receivers);

}  // namespace understudy::detail
