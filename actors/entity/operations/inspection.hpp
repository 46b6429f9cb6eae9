#pragma once
/// Executes message::OperatorRequest, with which an operator reads the entities and the pending
/// work of one partition, sets park rules, starts broadcasts, and fails flows.
///
/// Each request does a bounded amount of work, and all but `fail` are safe to repeat. A search that
/// is not complete returns a cursor. Messages have no index by key, because that would slow down
/// every send, so a search walks the channels.

#include "actors/entity/entity_host.hpp"

#include "messages/inspection.capnp.h"

namespace understudy::entities {

void execute_operator_request(const entity_host& host, const hosted_service& owner,
                              record_view& view, message::OperatorRequest::Reader request,
                              message::OperatorReply::Builder reply);

}  // namespace understudy::entities
