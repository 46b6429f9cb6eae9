#pragma once
/// The routes for dead letters. Each partition keeps its own, so a list merges one page of each.

#include "actors/service_api/route.hpp"

namespace understudy {

/// Responds with a page of a service's dead letters, a message::DeadLetterList.
void list_dead_letters(const routed_request& call);
void replay_dead_letter(const routed_request& call);
void discard_dead_letter(const routed_request& call);

}  // namespace understudy
