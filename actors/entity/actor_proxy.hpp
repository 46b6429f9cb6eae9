#pragma once
/// The actor that carries requests between the plain actors of different nodes, at most once.
///
/// The proxy of the caller's node sends a request once the failure detector considers the target
/// node alive, and never sends the request again. A request that could not be sent within its
/// timeout is rejected. A request that was sent and got no reply is unknown. The proxy of
/// the target node drops duplicates, and holds a request for up to one second if the actor is
/// starting.
///
/// Receives: call_actor from local callers; ActorRequest and ActorReply.
/// Sends: ActorRequest and ActorReply; actor_delivery to local actors.

#include <understudy/actor.hpp>

#include "runtime/cluster/node_status.hpp"

#include <memory>
#include <string>

namespace understudy::entities {

/// Passes an ActorRequest frame to the plain actor that the frame names.
struct actor_delivery {
  frame request;
};

/// Returns the key under which the plain actor `name` is registered on every node.
actor_key plain_actor_key(const std::string& name);

enum class actor_reply_kind { reply, rejection, forbidden, undelivered, internal_error };

/// Sends the ActorReply to the ActorRequest frame `request`. `content` is the serialized reply or
/// the text of the failure, and `code` is the code of a rejection. Thread-safe.
void reply_to_actor_request(const node_context& node, const frame& request, actor_reply_kind kind,
                            std::string_view content, const std::string& code = {});

caf::actor spawn_actor_proxy(caf::actor_system& system, const node_ptr& node,
                             std::shared_ptr<const node_status_table> node_table);

}  // namespace understudy::entities
