#pragma once
/// The requests that the framework adds to a service with entities: message::Invoke, which calls or
/// reads an entity, and message::OutboxRequest, with which the relay moves messages, fires timers
/// and completes effects. inspection.hpp has a third request, for operators. Each is an ordinary
/// request, so every replication pattern executes it with its usual quorums. Every OutboxRequest is
/// safe to repeat and safe to send from any node.

#include "actors/entity/entity_host.hpp"
#include "runtime/core/calls/principal.hpp"

#include <memory>

namespace understudy::entities {

/// For how many request timeouts a backup may pause the delivery of messages.
inline constexpr int delivery_pause_timeouts = 3;

/// A handler for `service::request_type::run` that executes other requests of its own service, as
/// the lab's write tracking does. bind_service() replaces `target` by the node's copy of the
/// service, so that the handler can also execute calls of entities.
struct forwarding_handler {
  std::shared_ptr<const service> target;
  void (*run)(const service& target, record_view&, capnp::AnyPointer::Reader,
              capnp::MessageBuilder& reply);

  void operator()(record_view& view, capnp::AnyPointer::Reader request,
                  capnp::MessageBuilder& reply) const {
    run(*target, view, request, reply);
  }
};

/// Returns the definition of `owner` for the replicas and the gateway of one node. The copy has the
/// built-in requests if the service has entities. The copy's periodic tasks do not run after they
/// have crashed two nodes.
service bind_service(const std::shared_ptr<const entity_host>& host, const hosted_service& owner);

/// Returns the work id of the pending effect `name` in `partition` of `owner`.
work_id effect_work(const hosted_service& owner, std::uint32_t partition, std::string_view name);

/// The user of the program's own calls. No user can have this name.
inline constexpr const char* program_user = "(program)";

/// The fields of a message::Invoke.
struct invoke_parts {
  std::string_view entity;
  std::string_view key;
  std::uint64_t type = 0;  ///< 0 for a read of the state.
  capnp::AnyPointer::Reader body = {};
  std::string_view user = {};         ///< The authenticated user.
  const principal* caller = nullptr;  ///< Null for an anonymous client or the program itself.
  bool accepts_late_reply = false;
  std::uint64_t idempotency_key = 0;
  std::string_view resume = {};
};

std::shared_ptr<capnp::MessageBuilder> make_invoke(const invoke_parts& parts);

/// Writes the name and the groups of `caller`.
void write_caller(message::Caller::Builder out, const principal& caller);
principal read_caller(message::Caller::Reader caller);

}  // namespace understudy::entities
