#pragma once
/// Counts how much a run has checked. A check that faults or settings switch off in most runs finds
/// nothing, and only these numbers show that.

#include <array>
#include <cstdint>
#include <string_view>

namespace understudy::swarm {

/// The checks that are not in force in every run.
enum class check {
  invariants,  ///< The invariants of the Raft groups, in all groups.
  messages,
  crashes,  ///< No actor has crashed, on any node.
  outcomes,
  majority,
  counters,
  linearizability,
  keys,
  renewals,
  cancelled_timers,
  jobs,
  turns,
  watches,
  spans,
  leases,
  actors,
  exports,
  monitors,
  memory,
  restore,
  poison,
  bad_release,
  rollback,
  end,  ///< Progress, truth and leftovers, which need only that the run gets that far.
};
inline constexpr auto check_names =
    std::to_array<std::string_view>({"invariants of all groups",
                                     "messages",
                                     "no crashed actor on any node",
                                     "outcomes",
                                     "a majority serves",
                                     "counters",
                                     "linearizability",
                                     "keys",
                                     "renewed keys",
                                     "cancelled timers",
                                     "background work",
                                     "turns of effects",
                                     "watches",
                                     "spans",
                                     "leases",
                                     "plain actors",
                                     "ordered sends",
                                     "monitors",
                                     "memory",
                                     "restore",
                                     "poison requests",
                                     "faulty handlers",
                                     "rollback of a bad file",
                                     "progress, truth and leftovers"});
static_assert(check_names.size() == static_cast<std::size_t>(check::end) + 1);

/// What became of an acknowledged write.
enum class write_fate {
  present,
  overwritten,
  journaled,
  excused,  ///< A documented gap allows the loss of the write, whether or not the write is lost.
  lost,
};

/// Is trivially copyable, because a run passes its statistics to the parent process as bytes.
struct statistics {
  /// By `check`: the number of runs in which the check was in force.
  std::array<std::uint64_t, check_names.size()> runs_with{};
  /// By `write_fate`, up to `journaled`: the number of writes that were checked.
  std::array<std::uint64_t, 3> checked_writes{};
  std::uint64_t acknowledged_writes = 0;
  std::uint64_t faults = 0;
  std::uint64_t damaged_files = 0;

  void mark(check in_force) { runs_with.at(static_cast<std::size_t>(in_force)) = 1; }
  void count(write_fate fate) {
    if (fate < write_fate::excused) ++checked_writes.at(static_cast<std::size_t>(fate));
  }
  statistics& operator+=(const statistics& other) {
    for (std::size_t i = 0; i < runs_with.size(); ++i) runs_with[i] += other.runs_with[i];
    for (std::size_t i = 0; i < checked_writes.size(); ++i)
      checked_writes[i] += other.checked_writes[i];
    acknowledged_writes += other.acknowledged_writes;
    faults += other.faults;
    damaged_files += other.damaged_files;
    return *this;
  }
};

}  // namespace understudy::swarm
