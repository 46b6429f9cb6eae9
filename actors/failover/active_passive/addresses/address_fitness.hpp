#pragma once
/// Decides how fit the local node is to hold a service's virtual addresses. Pure: no actor, clock
/// or I/O.
///
/// A node sees at any time whether its link is down. Whether the kernel accepts an address shows
/// only in an attempt, for which the node must lead. Suppose that node a fails to add the address,
/// and gives way to node b. If b succeeds, a stays *doubtful*, and never takes the address away
/// from b for another try. If b fails too, and then c, all nodes are *unfit*, and c keeps leading.
/// Node a becomes doubtful after a hold-down time, and so gets another try. That time doubles with
/// each failed try, as for slow nodes (speed_rules.hpp), so the leadership moves ever more rarely.

#include "runtime/core/time.hpp"
#include "runtime/node/cluster/address_table.hpp"

#include <string>

namespace understudy::active_passive {

class fitness_judge {
 public:
  explicit fitness_judge(duration first_hold) : first_hold_(first_hold) {}

  /// Records what keeps the node from being active, such as a link that is down. An empty
  /// `obstacle` means that nothing does.
  void set_obstacle(std::string obstacle, time_point now);
  void record_failure(std::string error, time_point now);
  /// Records that the node has added the addresses.
  void record_success();

  address_report report(time_point now) const;

 private:
  duration first_hold_;
  std::string obstacle_;
  time_point recovering_until_ = time_point::min();
  std::string error_;  ///< The error of the last attempt, or empty if that attempt succeeded.
  duration hold_{};
  time_point unfit_until_ = time_point::min();
};

}  // namespace understudy::active_passive
