#pragma once
/// Runs a release with a bug in one kind of code (faulty_code.hpp) on a simulated cluster, keeps
/// making that code run, and counts the processes that end.

#include <understudy/caller.hpp>
#include <understudy/simulated_connection.hpp>

#include "runtime/simulation/world.hpp"
#include "tests/support/faulty_code.hpp"

#include <functional>

namespace understudy::fragile {

struct bug_case {
  /// Returns the case in words, for the message of a failure.
  std::string describe() const;

  code_kind kind;
  Bug bug = Bug::ABORT;
  unsigned items = 1;      ///< The keys for which the code is started.
  unsigned bad_items = 0;  ///< How many of these hit the bug, or 0 for all.
};

/// The cluster on which a drill runs.
struct drill_site {
  simulation& world;
  std::vector<std::string> nodes;
  std::string service;  ///< The one that has got add_faulty_code().
};

class bug_drill {
 public:
  /// Restarts all nodes with the bug. Their app::version must follow version().
  bug_drill(drill_site site, const bug_case& planted);
  bug_drill(bug_drill&&) = delete;
  ~bug_drill();

  /// Returns a text that differs for the release with the bug and the one with the fix.
  static std::string version();

  /// Lets the clients work for `length`, or until `is_done` returns true, which is asked each
  /// second.
  void run_for(duration length, const std::function<bool()>& is_done = {});
  /// Restarts all nodes without the bug.
  void deploy_fix();

  /// Returns the times at which processes have ended, to the second.
  const std::vector<duration>& crashes() const { return crashes_; }
  /// Returns how many of the crashes came within `length` of the first one.
  std::size_t count_crashes_within(duration length) const;
  /// Returns the keys for which the code has not yet run to its end. With `only_good`, leaves out
  /// those that hit the bug.
  std::vector<std::string> waiting_keys(bool only_good = false) const;
  /// Returns the text with which a request for a good key was rejected as parked, or an empty text.
  const std::string& parked_good_key() const { return parked_good_key_; }
  /// Lists the crashes that a running node knows, one in each line.
  std::string describe_crashes() const;
  /// Returns the name of the faulty code in the status.
  std::string handler() const;

 private:
  void restart_all();
  void count_crashes();
  void collect_outcomes();
  void run_round();
  void send(sim::node& entry, const std::string& key, const std::string& user);
  void log_in(sim::node& entry, const std::string& token, const std::string& user);
  sim::node& next_node();

  drill_site site_;
  bug_case planted_;
  std::vector<std::string> keys_;
  std::set<std::string> triggered_keys_;  ///< Their entities have stored their items.
  std::vector<std::pair<std::string, call_result<Runs>>> calls_;
  std::map<std::string, simulated_connection> connections_;  ///< The latest of each key.
  std::vector<duration> crashes_;
  std::map<std::string, std::uint64_t> counted_ends_;  ///< By node.
  std::string parked_good_key_;
  duration next_round_at_{};
  std::size_t round_ = 0;
  std::size_t sent_count_ = 0;
  std::size_t next_key_ = 0;
};

}  // namespace understudy::fragile
