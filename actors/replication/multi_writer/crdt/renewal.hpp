#pragma once
/// A renewal is a write that changes only the expiry time of a record, such as Redis's EXPIRE.
///
/// A renewal holds no value and replaces no version. It only names the versions whose expiry time
/// it overrides. A concurrent write of the value therefore wins over the renewal, and so does a
/// concurrent delete, without a tombstone: the renewal then names a version that no longer exists.
/// Renewals are the versions of the cell `renewal_cell_id`. single_value_record.hpp describes how
/// renewals are read.
///
/// The removal of an expired record is also a delete. Suppose that b renews a session while it is
/// cut off from a. The session expires at a, which cannot know of the renewal. Therefore a keeps
/// the expired record until it has heard from b again (see peer_horizon).

#include "actors/replication/multi_writer/crdt/version_vector.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

struct renewal {
  /// The expiry time in milliseconds since 1970. The maximum of int64_t means never.
  std::int64_t deadline_ms = 0;
  /// A time at which the record was alive, as early as is known. Data that expired before this time
  /// belongs to an earlier record with the same key.
  std::int64_t alive_at_ms = 0;
  /// The writes of the renewed versions. Empty if the record was only ever incremented.
  std::vector<dot> versions = {};
};

std::string encode_renewal(const renewal& source);
/// Decodes the output of encode_renewal(). Malformed input yields zeros for the missing parts.
renewal decode_renewal(std::string_view bytes);

/// Returns true if a renewal to `deadline_ms` is lost to an older concurrent write that names
/// `older_deadline_ms`. Renewals by the same duration differ by as much as their nodes' clocks, so
/// less than a second, the unit of Redis's EXPIRE, does not count.
constexpr bool overrides_renewal(std::int64_t older_deadline_ms, std::int64_t deadline_ms) {
  constexpr std::uint64_t tolerance_ms = 1000;
  const auto excess_ms =
      static_cast<std::uint64_t>(older_deadline_ms) - static_cast<std::uint64_t>(deadline_ms);
  return older_deadline_ms > deadline_ms && excess_ms >= tolerance_ms;
}

/// Bounds the renewals of one peer that this replica may still lack. The times are milliseconds
/// since 1970.
struct peer_horizon {
  /// This replica has every renewal that the peer made before this time, by the peer's clock.
  std::int64_t synchronized_ms = 0;
  /// The peer has no version with a later timestamp from this replica's records, because no replica
  /// has reached the peer since.
  std::int64_t shared_until_ms = 0;
};

}  // namespace understudy::crdt
