#pragma once
/// Overlaps the cache misses of a batch's record lookups, for all replication patterns. One at a
/// time, these misses take a fifth of a pipelined read.

#include <algorithm>
#include <array>
#include <span>

#include "messages/request.capnp.h"

namespace understudy {

/// Passes the hints (Request.keyHash) of the upcoming requests to `records.prefetch()`, in groups.
/// Call before executing the request at `position`.
template <class Records>
void prefetch_records(const Records& records, capnp::List<message::Request>::Reader requests,
                      unsigned position) {
  constexpr unsigned group_size = 32;
  if (position % group_size != 0) return;
  std::array<std::uint64_t, group_size> hashes;
  std::size_t count = 0;
  for (auto i = position; i < std::min(position + group_size, requests.size()); ++i)
    if (const auto hash = requests[i].getKeyHash(); hash != 0) hashes[count++] = hash;
  if (count > 1) records.prefetch(std::span{hashes}.first(count));
}

}  // namespace understudy
