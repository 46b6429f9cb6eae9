#pragma once
/// Overloads one effect class in a cluster without faults, and checks that its retries and first
/// attempts take turns. The storm cannot check that, because a fault may delay any attempt.

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Offers the effect `carrier` several times the attempts that it can run, of which a random share
/// fails, and then lets all attempts succeed at once. Returns a violation, or an empty string:
///
/// - While an attempt is due, its node keeps starting attempts of its kind, the earliest first.
/// - `pending retry` ends a delay of a day.
/// - Once the backlog is gone, no call is refused because of it.
std::string find_starved_effect(deployment& cluster, sim::random_stream random);

/// Repeats the `pending retry` of find_starved_effect(). If the cluster has lost that commit, the
/// effects wait for a day again.
void repeat_pending_retry(deployment& cluster);

}  // namespace understudy::swarm
