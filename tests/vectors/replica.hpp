#pragma once
/// A replica that takes writes, without a node: records, a clock, and a log of all that it applied.

#include "runtime/crdt/request_view.hpp"

#include <deque>
#include <string>
#include <vector>

namespace understudy::test::vectors {

constexpr std::int64_t second_ms = 1000;

class replica {
 public:
  /// Of equal stamps the higher name's is the newer.
  replica(std::string name, understudy::crdt::origin_id origin)
      : name_(std::move(name)), origin_(origin) {}

  const std::string& name() const { return name_; }
  const understudy::crdt::record_store& records() const { return records_; }

  /// What a request has changed.
  void write(const understudy::crdt::request_view& changed, std::int64_t now_ms);
  /// An entry of a writer that has seen only this, and writes through this replica.
  void write_for(understudy::crdt::origin_id origin, const understudy::crdt::version_vector& seen,
                 const understudy::crdt::change& made, std::int64_t now_ms);
  /// All that the other has; `own_only`: that the other wrote itself. What builds on what is not
  /// here waits for it.
  void hear(const replica& other, bool own_only = false);

 private:
  void take(std::string bundle);
  understudy::crdt::apply_outcome apply(const std::string& bundle);

  std::string name_;
  understudy::crdt::origin_id origin_;
  understudy::crdt::record_store records_;
  understudy::crdt::hybrid_clock clock_;
  std::deque<std::string> log_;     ///< bundles of one entry each, in the order of application
  std::vector<std::string> early_;  ///< that wait
};

}  // namespace understudy::test::vectors
