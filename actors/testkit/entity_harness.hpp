#pragma once
/// Runs one entity without a cluster, for understudy::alone. The harness runs the same dispatcher
/// as a node, on records in a map, and plays the part of the relay. Time is a number that the test
/// advances, and every other receiver is a probe.

#include "actors/entity/table_access.hpp"
#include "actors/testkit/probe_state.hpp"
#include "runtime/core/calls/principal.hpp"
#include "runtime/core/calls/receiver_info.hpp"

#include <chrono>
#include <memory>

namespace understudy::detail {

class entity_harness {
 public:
  entity_harness(receiver_info entity, std::string key);
  ~entity_harness();

  /// Runs the handler for `body`. The call is complete unless the handler keeps the request open.
  std::shared_ptr<call_state> call(std::uint64_t type, capnp::AnyPointer::Reader body,
                                   const std::optional<principal>& caller);
  bool cancel(const std::shared_ptr<call_state>& call);
  /// Fires the timers that become due within `length`, each at its due time.
  void advance(std::chrono::milliseconds length);

  // The Readers of these functions point into copies, which live as long as this object.
  /// Returns the state, or a null pointer.
  capnp::AnyPointer::Reader state();
  /// Returns all rows of the table with the row type `row`, and with `name` unless that is empty.
  raw_page rows(capnp::StructSchema row, std::string_view name);

  std::int64_t now_ms() const;
  std::size_t timer_count() const;
  std::size_t open_request_count() const;
  /// Returns true if a request is open, but no timer is set and no answer is awaited.
  bool has_forgotten_request() const;
  std::string current_step() const;
  const std::vector<std::string>& log_lines() const;
  probe_table& probes();

 private:
  class partition;
  std::unique_ptr<partition> partition_;
};

}  // namespace understudy::detail
