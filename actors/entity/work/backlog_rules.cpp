#include "actors/entity/work/backlog_rules.hpp"

#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>

namespace understudy::entities {

namespace {

std::uint64_t left_of(std::uint64_t allowed, std::uint64_t held) {
  return allowed - std::min(allowed, held);
}

}  // namespace

std::uint64_t backlog_share(std::uint64_t memory_max) {
  return (memory_max - rules::memory_headroom(memory_max)) / 8;
}

std::uint64_t room_of_destination(std::uint64_t share, const backlog_usage& held) {
  const auto left_to_service = left_of(share, held.of_node - held.of_service);
  const auto service_max = std::max(left_to_service / 8 * 7, share / 16);
  const auto left_to_destination = left_of(service_max, held.of_service - held.of_destination);
  return left_of(left_to_destination / 4 * 3, held.of_destination);
}

bool has_backlog_room(std::uint64_t share, const backlog_usage& held) {
  return held.of_entity < room_of_destination(share, held);
}

}  // namespace understudy::entities
