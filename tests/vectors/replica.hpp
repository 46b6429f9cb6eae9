#pragma once
/// A replica that takes writes, without a node: records, a clock, and a log of all that it applied.

#include "runtime/versions/request_view.hpp"

#include <deque>
#include <string>
#include <vector>

namespace us::test::vectors {

constexpr std::int64_t second_ms = 1000;

class replica {
 public:
  /// Of equal stamps the higher name's is the newer.
  replica(std::string name, us::versions::origin_id origin)
      : name_(std::move(name)), origin_(origin) {}

  const std::string& name() const { return name_; }
  const us::versions::records& records() const { return records_; }

  /// What a request has changed.
  void write(const us::versions::request_view& changed, std::int64_t now_ms);
  /// An entry of a writer that has seen only this, and writes through this replica.
  void write_for(us::versions::origin_id origin, const us::versions::vector& seen,
                 const us::versions::change& made, std::int64_t now_ms);
  /// All that the other has; `own_only`: that the other wrote itself. What builds on what is not
  /// here waits for it.
  void hear(const replica& other, bool own_only = false);

 private:
  void take(std::string bundle);
  us::versions::verdict apply(const std::string& bundle);

  std::string name_;
  us::versions::origin_id origin_;
  us::versions::records records_;
  us::versions::stamp_clock clock_;
  std::deque<std::string> log_;     ///< bundles of one entry each, in the order of application
  std::vector<std::string> early_;  ///< that wait
};

}  // namespace us::test::vectors
