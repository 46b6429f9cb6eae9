#pragma once
/// An in-memory CRDT replica for test vectors, without a node. The replica has a record store, a
/// hybrid logical clock and a log of all applied entries.

#include "actors/replication/multi_writer/crdt/request_view.hpp"

#include <deque>
#include <string>
#include <vector>

namespace understudy::test::vectors {

constexpr std::int64_t second_ms = 1000;

class replica {
 public:
  /// On equal timestamps, the version from the replica with the greater name wins.
  replica(std::string name, understudy::crdt::origin_id origin)
      : name_(std::move(name)), origin_(origin) {}

  const std::string& name() const { return name_; }
  const understudy::crdt::record_store& records() const { return records_; }

  /// Commits the changes that a request made in the view.
  void write(const understudy::crdt::request_view& changed, std::int64_t now_ms);
  /// Commits a change on behalf of the client `origin`, whose causal context is `seen`.
  void write_for(understudy::crdt::origin_id origin, const understudy::crdt::version_vector& seen,
                 const understudy::crdt::change& value, std::int64_t now_ms);
  /// Applies all entries in the log of `other`, or with `own_only` only the entries that `other`
  /// wrote itself. An entry with missing dependencies is buffered until the dependencies arrive.
  void sync_from(const replica& other, bool own_only = false);

 private:
  void receive(std::string batch);
  understudy::crdt::apply_outcome apply(const std::string& batch);

  std::string name_;
  understudy::crdt::origin_id origin_;
  understudy::crdt::record_store records_;
  understudy::crdt::hybrid_clock clock_;
  std::deque<std::string> log_;             ///< One batch per entry, in apply order.
  std::vector<std::string> causal_buffer_;  ///< Entries that wait for their dependencies.
};

}  // namespace understudy::test::vectors
