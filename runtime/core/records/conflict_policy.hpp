#pragma once
/// Selects how a handler sees a record that several replicas wrote concurrently.
/// actors/replication/multi_writer/crdt/records.hpp defines which version supersedes which.

namespace understudy {

/// The values of the configuration key `conflicts`.
enum class conflict_policy : unsigned char {
  newest,   ///< Last-write-wins: the handler sees only the newest version.
  siblings  ///< The handler can get all concurrent versions from record::siblings().
};

}  // namespace understudy
