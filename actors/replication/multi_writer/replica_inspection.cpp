#include "actors/replication/multi_writer/replica_inspection.hpp"

#include "actors/replication/multi_writer/reporting.hpp"
#include "runtime/core/ensure.hpp"

#include <xxhash.h>

#include <limits>

namespace understudy::multi_writer {

inspected_replica replica_inspection::view() const {
  const auto& applied = store_.records().applied();
  std::string vector;
  applied.encode(vector);
  const auto role = role_in(group_.assignment, self_);
  return {.service = name_,
          .role = store_.is_merging()              ? "merging"
                  : is_serving_()                  ? "leader"
                  : role == replica_role::joining  ? "joining"
                  : role == replica_role::retiring ? "retiring"
                                                   : "catching up",
          .epoch = {group_.assignment.version},
          .leader = self_,
          .commit_index = {},
          .applied_index = {entry_count(applied)},
          .last_index = store_.log().last_index(),
          .members = group_.replicas(),
          .voters = group_.replicas().size(),
          .entries_digest = XXH3_64bits(vector.data(), vector.size()) | 1};
}

void replica_inspection::check_invariants() const {
  const auto& applied = store_.records().applied();
  const auto& log = store_.log();
  ensure(applied.covers(log.durable_vector()));
  ensure(log.directory().last() == log.last_index());
  ensure(applied.covers(log.directory().compacted_vector()));
}

std::uint64_t replica_inspection::state_digest() const {
  std::uint64_t sum = 0;
  scan_budget all{std::numeric_limits<std::size_t>::max()};
  const auto& records = store_.records();
  (void)records.scan(0, all, [&](std::string_view key, const auto&) {
    const auto text = std::string{key} + '\0' + records.fingerprint(key);
    sum += XXH3_64bits(text.data(), text.size());
  });
  return sum;
}

std::uint64_t replica_inspection::record_bytes() const {
  constexpr std::size_t single_version_overhead = 16;  // See crdt::record_store.
  std::uint64_t sum = 0;
  scan_budget all{std::numeric_limits<std::size_t>::max()};
  const auto& records = store_.records();
  (void)records.scan(0, all, [&](std::string_view key, const auto& winner) {
    sum += key.size() + (winner.form == crdt::record_form::single
                             ? single_version_overhead + winner.value->size()
                             : records.fingerprint(key).size());
  });
  return sum;
}

}  // namespace understudy::multi_writer
