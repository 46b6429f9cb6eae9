#pragma once
/// The paths of the HTTP API that list, inspect and fail entities, park or retry pending work, and
/// broadcast a message. docs/reference/commands.md lists the paths.
///
/// A handler sends an OperatorRequest (actors/entity/operations/inspection.hpp) to all partitions
/// at once, or to one partition after another until a page is full. The node keeps no state between
/// pages.

#include "actors/service_api/route.hpp"

namespace understudy {

void list_entity_keys(const routed_request& call);
void inspect_entity(const routed_request& call);
void search_entities(const routed_request& call);
void fail_one_entity(const routed_request& call);
void send_to_entities(const routed_request& call);
void cancel_broadcast(const routed_request& call);
void summarize_pending_work(const routed_request& call);
void list_pending_work(const routed_request& call);
void park_work(const routed_request& call);
void retry_effects(const routed_request& call);
void unpark_work(const routed_request& call);

}  // namespace understudy
