#pragma once
/// Divides a node's memory among the backlogs of stored work. Pure functions.
///
/// All backlogs of a node have one share of its memory, whatever the number of partitions. Three
/// dynamic thresholds (Choudhury and Hahne, 1998) divide it. Each lets a holder take only a part of
/// what the others leave, so that whoever fills the share is refused while the next still has room:
///
/// | holder | may take | stops, for example |
/// |---|---|---|
/// | an entity | half of what is left to the destination | the sends behind one bad row |
/// | a destination | three quarters of what is left to the service | an export in an outage |
/// | a service | seven eighths of what is left to the node | calls whose messages cause exports |
///
/// The handlers of messages are never refused, so a service can exceed its part. Each service may
/// therefore hold a sixteenth of the share, whatever the others do.

#include <cstdint>

namespace understudy::entities {

/// The bytes of memory that stored work takes on one node.
struct backlog_usage {
  std::uint64_t of_node = 0;
  std::uint64_t of_service = 0;      ///< A part of `of_node`.
  std::uint64_t of_destination = 0;  ///< A part of `of_service`.
  std::uint64_t of_entity = 0;       ///< For all destinations. A part of `of_service`.
};

/// Returns the share of all backlogs on a node with `memory_max` bytes: an eighth of the memory
/// that the records may use.
std::uint64_t backlog_share(std::uint64_t memory_max);

/// Returns the bytes by which the destination's backlog may still grow.
std::uint64_t room_of_destination(std::uint64_t share, const backlog_usage& held);

/// Returns true if the entity may add to the destination's backlog.
bool has_backlog_room(std::uint64_t share, const backlog_usage& held);

}  // namespace understudy::entities
